//! `pyralog sql`: runs SQL statements.

use std::io::{self, IsTerminal as _};
use std::path::Path;

use pyralog_terminal::input::STDIN;
use pyralog_terminal::{Console, Exit, Format};
use tokio::runtime;
use zeroize::Zeroizing;

use crate::args::RunSql;
use crate::context::Context;
use crate::error::CliError;
use crate::password;
use crate::sql::{
    Client, Form, LocalServer, Printer, ServerUrl, SqlTarget, run_commands, run_script,
    run_terminal,
};

pub(super) fn run(args: &RunSql, context: &Context<'_>) -> Result<Exit, CliError> {
    let console = context.console;
    let form = if args.form.json || context.global.output == Format::Json {
        Form::Json
    } else if args.form.csv {
        Form::Csv
    } else if args.form.expanded {
        Form::Expanded
    } else {
        Form::Table
    };
    let runtime = runtime::Builder::new_multi_thread().enable_all().build();
    runtime.map_err(CliError::Runtime)?.block_on(async {
        let (url, dir) = match (&args.target, &args.url) {
            (Some(SqlTarget::Directory(dir)), _) => (ServerUrl::default(), Some(dir)),
            (Some(SqlTarget::Server(url)), _) | (None, Some(url)) => (url.clone(), None),
            (None, None) => (context.sql_server()?, None),
        };
        let Some(dir) = dir else {
            let is_argument = args.target.is_some() || args.url.is_some();
            if is_argument && url.password.is_some() {
                console.warn(
                    "every user of this machine can read the password in the arguments; \
                     --password-file FILE hides it",
                );
            }
            let password = || {
                if let Some(password) = &url.password {
                    return Ok((*password.0).clone());
                }
                let file = args.password_file.as_ref();
                password::get_for_server(console, file, &url.user)
            };
            let client = Client::connect(&url, &password).await?;
            return run_with(args, client, form, console).await;
        };
        let server = LocalServer::start(dir).await?;
        let password = || Ok::<Zeroizing<String>, CliError>(server.password.clone());
        let client = Client::connect(&server.url, &password).await?;
        let exit = run_with(args, client, form, console).await;
        server.stop().await;
        exit
    })
}

async fn run_with(
    args: &RunSql,
    mut client: Client,
    form: Form,
    console: &Console,
) -> Result<Exit, CliError> {
    let printer = &mut Printer::new(console, form);
    let exit = if !args.command.is_empty() {
        run_commands(&args.command, &mut client, printer, console).await
    } else if let Some(file) = &args.file {
        run_script(file, &mut client, printer, console).await
    } else if io::stdin().is_terminal() {
        let left = run_terminal(&mut client, printer, console).await;
        left.map(|()| Exit::Ok)
    } else {
        run_script(Path::new(STDIN), &mut client, printer, console).await
    };
    client.close().await;
    exit
}
