//! `pyralog db mirror`: ends a mirror.

use pyralog_mirror::Mirror;
use tokio::runtime;

use crate::args::RemoveMirror;
use crate::context::Context;
use crate::error::CliError;

pub(super) fn remove(args: &RemoveMirror, context: &Context<'_>) -> Result<(), CliError> {
    let source =
        context.endpoint_with_password(args.source.clone(), args.source_password_file.as_ref())?;
    // The variables of `psql` may select the source.
    let target = args
        .target
        .url
        .clone()
        .map_or_else(|| context.node_database(), Ok)?;
    let target = context.endpoint_with_password(target, args.target.password_file.as_ref())?;
    let mirror = Mirror::new(&args.name, source, target, Vec::new())?;
    let runtime = runtime::Builder::new_current_thread().enable_all().build();
    runtime
        .map_err(CliError::Runtime)?
        .block_on(mirror.remove())?;
    context.console.info(format_args!(
        "removed the mirror '{}'; the copies remain",
        args.name
    ));
    Ok(())
}
