//! `pyralog sql`: runs SQL statements.

use std::io::{self, IsTerminal as _};
use std::path::Path;

use pyralog_terminal::input::STDIN;
use pyralog_terminal::{Console, Exit, Format};
use tokio::runtime;

use crate::args::RunSql;
use crate::context::Context;
use crate::error::CliError;
use crate::sql::{Form, Printer, run_commands, run_script, run_terminal};
use pyralog_client::Client;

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
        let given = args.server.as_ref().or(args.url.as_ref());
        if given.is_some_and(|url| url.password.is_some()) {
            console.warn(
                "every user of this machine can read the password in the arguments; \
                 --password-file FILE hides it",
            );
        }
        let url = given.cloned().map_or_else(|| context.sql_server(), Ok)?;
        let client = context
            .connect_sql(&url, args.password_file.as_ref(), &[])
            .await?;
        run_with(args, client, form, console).await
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
