//! Shared resources of a command: the console, the user's directory and keys, and a node.

use std::path::PathBuf;

use jsonrpsee::http_client::HeaderValue;
use pyralog_config::home_directory;

use crate::args::{AdminTokenSource, Global};
use crate::error::CliError;
use crate::guards::Guards;
use crate::keyring::Keyring;
use crate::password;
use pyralog_client::Client;
use pyralog_client::ServerUrl;
use pyralog_sdk::NodeClient;
use pyralog_sdk::{ENDPOINT_FILE, NODE_VARIABLE, NodeEndpoint};
use pyralog_terminal::Console;
use pyralog_terminal::ConsoleError;
use pyralog_terminal::files;

/// File in the home directory to which a node writes its admin token.
const ADMIN_TOKEN_FILE: &str = "admin-token";
/// Maximum size of that file: a token of 64 digits and a line ending.
const ADMIN_TOKEN_BYTES_MAX: usize = 66;
/// File in the home directory to which a node writes the URL of its SQL database.
const SQL_ENDPOINT_FILE: &str = "sql-endpoint";
/// Maximum size of that file, which has one line.
const SQL_ENDPOINT_BYTES_MAX: usize = 4096;

/// Role that each database has.
const SUPERUSER: &str = "postgres";

/// Shared resources of a command. Each is opened on first use.
pub(crate) struct Context<'a> {
    pub(crate) global: &'a Global,
    pub(crate) console: &'a Console,
}

impl Context<'_> {
    pub(crate) fn home(&self) -> Result<PathBuf, CliError> {
        home_directory(self.global.home.as_ref(), std::env::var_os).ok_or(CliError::NoHome)
    }

    /// Returns the data directory of the node that started last.
    pub(crate) fn last_data_dir(&self) -> Result<PathBuf, CliError> {
        let path = self.home()?.join("data-dir");
        if !path.exists() {
            return Err(CliError::NoDataDir(path));
        }
        Ok(
            String::from_utf8_lossy(&files::read(&path, SQL_ENDPOINT_BYTES_MAX)?)
                .trim_end_matches('\n')
                .into(),
        )
    }

    pub(crate) fn keyring(&self) -> Result<Keyring, CliError> {
        Ok(Keyring::new(&self.home()?))
    }

    pub(crate) fn guards(&self) -> Result<Guards, CliError> {
        Ok(Guards::new(self.home()?))
    }

    /// Returns a client for the same node that sends the admin token with each request.
    pub(crate) fn admin_node(&self, source: &AdminTokenSource) -> Result<NodeClient, CliError> {
        let path = match &source.admin_token_file {
            Some(file) => file.clone(),
            None => self.home()?.join(ADMIN_TOKEN_FILE),
        };
        let read = files::read(&path, ADMIN_TOKEN_BYTES_MAX);
        let text = read.map_err(|cause| CliError::NoAdminToken(Box::new(cause.into())))?;
        let header = [b"Bearer ", text.trim_ascii()].concat();
        let mut header = HeaderValue::from_bytes(&header)
            .map_err(|_| CliError::NoAdminToken(Box::new(ConsoleError::NotText { path }.into())))?;
        header.set_sensitive(true);
        Ok(NodeClient::new(self.endpoint()?, Some(header))?)
    }

    /// Returns a client for the selected node. Sends no request yet.
    pub(crate) fn node(&self) -> Result<NodeClient, CliError> {
        Ok(NodeClient::new(self.endpoint()?, None)?)
    }

    /// Returns the endpoint file that a starting node has still to write. `None` if the file
    /// exists, if the user selected a node, or if its home directory may be another one.
    pub(crate) fn missing_endpoint_file(&self) -> Option<PathBuf> {
        self.missing_file(ENDPOINT_FILE, &[NODE_VARIABLE])
            .filter(|_| self.global.node.is_none())
    }

    /// Like [`Self::missing_endpoint_file`], for the SQL database.
    pub(crate) fn missing_sql_endpoint_file(&self) -> Option<PathBuf> {
        self.missing_file(SQL_ENDPOINT_FILE, &["PGHOST", "PGPORT"])
    }

    /// Returns a file of the home directory if it is missing, and none of the variables replaces it.
    fn missing_file(&self, name: &str, variables: &[&str]) -> Option<PathBuf> {
        let is_set = |name: &&str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        let has_home = self.global.home.is_some() || is_set(&"PYRALOG_HOME");
        let file = self.home().ok()?.join(name);
        (has_home && !variables.iter().any(is_set) && !file.exists()).then_some(file)
    }

    /// Returns the SQL server that the variables of `psql` select, or that of the node that
    /// started last, or the default one.
    pub(crate) fn sql_server(&self) -> Result<ServerUrl, CliError> {
        match ServerUrl::from_variables(|name| std::env::var(name).ok())? {
            Some(url) => Ok(url),
            None => self.node_database(),
        }
    }

    /// Returns the SQL server of the node that started last, or the default one.
    pub(crate) fn node_database(&self) -> Result<ServerUrl, CliError> {
        let file = self.home().ok().map(|home| home.join(SQL_ENDPOINT_FILE));
        let url = match file.filter(|file| file.exists()) {
            None => ServerUrl::default(),
            Some(path) => {
                let bytes = files::read(&path, SQL_ENDPOINT_BYTES_MAX)?;
                let url = String::from_utf8_lossy(&bytes).trim().parse();
                url.map_err(|problem| CliError::SqlEndpoint { path, problem })?
            }
        };
        // The user of the operating system is seldom one of the database.
        let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        Ok(ServerUrl {
            user: variable("PGUSER").unwrap_or_else(|| SUPERUSER.to_owned()),
            password: variable("PGPASSWORD")
                .map(|password| zeroize::Zeroizing::new(password).into()),
            database: variable("PGDATABASE").unwrap_or_else(|| url.database.clone()),
            ..url
        })
    }

    /// Logs in to an SQL server. Prompts for the password if the server needs one, and there is no file.
    pub(crate) async fn connect_sql(
        &self,
        url: &ServerUrl,
        password_file: Option<&PathBuf>,
        settings: &[(&str, &str)],
    ) -> Result<Client, CliError> {
        let password = || password::get_for_server(self.console, password_file, &url.user);
        Client::connect_with(&url.clone().into(), &password, settings).await
    }

    /// Returns an SQL server with its password, for work that connects several times.
    pub(crate) fn endpoint_with_password(
        &self,
        mut url: ServerUrl,
        password_file: Option<&PathBuf>,
    ) -> Result<pyralog_client::Endpoint, CliError> {
        if let Some(path) = password_file {
            url.password = Some(password::read_first_line(self.console, path)?.into());
        }
        Ok(url.into())
    }

    /// Returns the endpoint of the selected node.
    pub(crate) fn endpoint(&self) -> Result<NodeEndpoint, CliError> {
        // Without a home directory there is no endpoint file either.
        let home = self.home().ok();
        Ok(NodeEndpoint::select(
            self.global.node.as_ref(),
            home.as_deref(),
        )?)
    }
}
