//! Request and response interface to Malachite's core.
//!
//! The core is a coroutine that borrows its state and yields whenever it requests an
//! effect. This module puts the state and that coroutine into one owned coroutine, which
//! can stay suspended for as long as a signature takes.

use arc_malachitebft_core_consensus as malachite;
use arc_malachitebft_core_types::{ThresholdParam, ThresholdParams, ValuePayload};
use genawaiter::GeneratorState;
use genawaiter::sync::{Co, Gen, GenBoxed};
use malachite::{Effect, Error, Input, Params, Resume, State};

use crate::context::{Address, Context, Height, ValidatorSet};

/// Capacity of the core's queue for messages of other heights. The engine passes none to
/// the core; this is the minimum that the library accepts.
const QUEUE_CAPACITY: usize = 1;

/// A command for the core.
#[derive(Debug)]
pub(crate) enum CoreCommand {
    /// Process an input.
    Input(Box<Input<Context>>),
    /// Start a replay: the following inputs were logged before a restart. These are the
    /// logged inputs.
    BeginReplay(Vec<Input<Context>>),
    /// End the replay.
    EndReplay,
}

/// Output of the core.
#[derive(Debug)]
pub(crate) enum CoreOutput {
    /// The command is complete.
    Ready,
    /// The command has failed.
    Failed(Error<Context>),
    /// The core requests an effect, and waits for its result.
    EffectRequested(Box<Effect<Context>>),
}

/// Input of the coroutine.
enum CoreInput {
    Command(CoreCommand),
    Resume(Box<Resume<Context>>),
}

/// The Malachite core of one height.
pub(crate) struct Core {
    coroutine: GenBoxed<CoreOutput, CoreInput, ()>,
}

impl std::fmt::Debug for Core {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Core")
    }
}

impl Core {
    /// Creates a core for this validator at a height.
    pub(crate) fn new(
        address: Address,
        height: Height,
        validators: ValidatorSet,
        quorum: ThresholdParam,
    ) -> Self {
        let params = Params {
            address,
            threshold_params: ThresholdParams {
                quorum,
                honest: ThresholdParam::F_PLUS_ONE,
            },
            // In every other mode the core does not ask the application whether a block
            // is valid.
            value_payload: ValuePayload::ProposalAndParts,
            enabled: true,
        };
        let state = State::new(
            Context,
            height,
            validators,
            params,
            QUEUE_CAPACITY,
            QUEUE_CAPACITY,
        );
        let mut coroutine = Gen::new_boxed(|co| run(co, state));
        let first = coroutine.resume_with(CoreInput::Command(CoreCommand::EndReplay));
        debug_assert!(matches!(first, GeneratorState::Yielded(CoreOutput::Ready)));
        Self { coroutine }
    }

    /// Runs a command. The core must be ready.
    pub(crate) fn run_command(&mut self, command: CoreCommand) -> CoreOutput {
        self.resume_coroutine(CoreInput::Command(command))
    }

    /// Passes the result of the requested effect to the core.
    pub(crate) fn resume(&mut self, resume: Resume<Context>) -> CoreOutput {
        self.resume_coroutine(CoreInput::Resume(Box::new(resume)))
    }

    fn resume_coroutine(&mut self, answer: CoreInput) -> CoreOutput {
        match self.coroutine.resume_with(answer) {
            GeneratorState::Yielded(output) => output,
            GeneratorState::Complete(()) => unreachable!("the loop of the core never ends"),
        }
    }
}

async fn run(co: Co<CoreOutput, CoreInput>, mut state: State<Context>) {
    let mut output = CoreOutput::Ready;
    loop {
        output = match co.yield_(output).await {
            CoreInput::Command(CoreCommand::BeginReplay(inputs)) => {
                state.index_wal_entries(inputs.iter());
                CoreOutput::Ready
            }
            CoreInput::Command(CoreCommand::EndReplay) => {
                state.reset_entries_index();
                CoreOutput::Ready
            }
            CoreInput::Command(CoreCommand::Input(input)) => handle(&co, &mut state, *input).await,
            // A result without a pending request is ignored.
            CoreInput::Resume(_) => CoreOutput::Ready,
        };
    }
}

async fn handle(
    co: &Co<CoreOutput, CoreInput>,
    state: &mut State<Context>,
    input: Input<Context>,
) -> CoreOutput {
    let mut inner = Gen::new(|co| malachite::handle(co, state, &(), input));
    let mut resume = Resume::Start;
    loop {
        match inner.resume_with(resume) {
            GeneratorState::Yielded(effect) => {
                resume = match co
                    .yield_(CoreOutput::EffectRequested(Box::new(effect)))
                    .await
                {
                    CoreInput::Resume(resume) => *resume,
                    // A command arrived while the core waits for a result: the core
                    // treats it as a result of the wrong kind, and drops the input.
                    CoreInput::Command(_) => Resume::Start,
                };
            }
            GeneratorState::Complete(Ok(())) => return CoreOutput::Ready,
            GeneratorState::Complete(Err(error)) => return CoreOutput::Failed(error),
        }
    }
}
