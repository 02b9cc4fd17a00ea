//! Table of document errors, each a minimal change of the full document.

use pyralog_genesis::{GENESIS_BYTES_MAX, GenesisValidator};
use pyralog_primitives::Amount;

use crate::support::{
    CHAIN, address, edited, full_document, possession, secret, validator, validator_toml,
};

/// Change of a valid document, and the one error that it causes.
#[derive(Debug)]
pub(crate) struct Case {
    /// Variant of the error kind.
    pub(crate) variant: &'static str,
    pub(crate) field: &'static str,
    changes: Vec<(String, String)>,
    /// Text that occurs only in the line of the error.
    marker: Option<String>,
}

impl Case {
    pub(crate) fn text(&self) -> String {
        let (from, to) = &self.changes[0];
        let text = edited(from, to);
        self.changes[1..].iter().fold(text, |text, (from, to)| {
            assert!(text.contains(from), "no {from:?}");
            text.replacen(from, to, 1)
        })
    }

    /// Returns the line at which the error must be reported.
    pub(crate) fn line(&self) -> Option<usize> {
        let marker = self.marker.as_ref()?;
        let text = self.text();
        let line = text.lines().position(|line| line.contains(marker));
        Some(line.expect("the marker stands in the text") + 1)
    }

    fn at_line(mut self, marker: &str) -> Self {
        self.marker = Some(marker.to_owned());
        self
    }

    fn without_line(mut self) -> Self {
        self.marker = None;
        self
    }

    /// Adds another change, for rules that relate two fields.
    fn with_change(mut self, from: &str, to: &str) -> Self {
        self.changes.push((from.to_owned(), to.to_owned()));
        self
    }
}

/// Returns a case whose error is reported at the last line of the new text, unless
/// changed.
fn case(variant: &'static str, field: &'static str, from: &str, to: &str) -> Case {
    Case {
        variant,
        field,
        changes: vec![(from.to_owned(), to.to_owned())],
        marker: to.lines().next_back().map(str::to_owned),
    }
}

/// Returns cases of one field that all replace the same text.
fn cases(field: &'static str, from: &str, changes: &[(&'static str, &str)]) -> Vec<Case> {
    let case = |(variant, to): &(&'static str, &str)| case(variant, field, from, to);
    changes.iter().map(case).collect()
}

pub(crate) fn all_cases() -> Vec<Case> {
    [
        text_cases(),
        header_cases(),
        time_cases(),
        consensus_cases(),
        membership_cases(),
        combination_cases(),
        parameter_cases(),
        account_cases(),
        validator_name_cases(),
        validator_key_cases(),
        stake_cases(),
        peer_cases(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn text_cases() -> Vec<Case> {
    let long = format!("# {}", "x".repeat(GENESIS_BYTES_MAX));
    vec![
        case(
            "DeepKey",
            "",
            "format = 1",
            "format = 1\na.b.c.d.e.f.g.h.i.j = 1",
        ),
        case("DocumentTooLong", "", "[network]", &long).without_line(),
        case("Syntax", "", "format = 1", "format = = 1"),
        case("Syntax", "", "base_fee_min = 20", "base_fee_min = 20__0"),
        case("Syntax", "", "name = \"alice\"", "name = \"alice\\q\""),
        case(
            "Syntax",
            "",
            "[network]",
            "time_drift_max = \"1s\"\n[network]",
        )
        .at_line("time_drift_max = \"1s\""),
        case(
            "UnknownKey",
            "colour",
            "[network]",
            "[colour]\na = 1\n[network]",
        )
        .at_line("[colour]"),
        case(
            "UnknownKey",
            "chainid",
            "format = 1",
            "format = 1\nchainid = \"x\"",
        ),
    ]
}

fn header_cases() -> Vec<Case> {
    let long_text = format!("chain_id = \"{}\"", "x".repeat(1025));
    let mut found = cases(
        "format",
        "format = 1",
        &[
            ("UnknownFormat", "format = 2"),
            ("UnknownFormat", "format = -1"),
            ("UnknownFormat", "format = 0x101"),
            ("WrongType", "format = \"1\""),
        ],
    );
    found.extend(cases(
        "chain_id",
        "chain_id = \"my-network\"",
        &[
            ("WrongType", "chain_id = 7"),
            ("TextTooLong", &long_text),
            ("ChainIdLength", "chain_id = \"my\""),
            ("ChainIdCharacter", "chain_id = \"My-network\""),
            ("ChainIdStart", "chain_id = \"1-network\""),
            ("ChainIdEnd", "chain_id = \"my-network-\""),
        ],
    ));
    found.extend([
        case("MissingKey", "format", "format = 1", "").without_line(),
        case("MissingKey", "chain_id", "chain_id = \"my-network\"", "").without_line(),
    ]);
    found
}

fn time_cases() -> Vec<Case> {
    let from = "time = \"2026-11-21T00:00:00Z\"";
    let mut found = cases(
        "time",
        from,
        &[
            ("WrongType", "time = 1795219200000"),
            ("TimeForm", "time = \"21 November\""),
            ("TimeIncomplete", "time = 2026-11-21T00:00:00"),
            ("TimeIncomplete", "time = \"2026-11-21\""),
            ("TimeNotUtc", "time = 2026-11-21T00:00:00+01:00"),
            ("TimeTooFine", "time = 2026-11-21T00:00:00.0001Z"),
            ("TimeTooFine", "time = 2026-11-21T00:00:00.0000000000001Z"),
            ("TimeLeapSecond", "time = 2026-12-31T23:59:60Z"),
            ("TimeOutOfRange", "time = 2019-12-31T23:59:59.999Z"),
            ("TimeOutOfRange", "time = \"2100-01-01T00:00:00Z\""),
            ("TimeOutOfRange", "time = 1926-11-21T00:00:00Z"),
        ],
    );
    found.push(case("MissingKey", "time", from, "").without_line());
    found
}

const CONSENSUS: &str = "\
[consensus]
kind = \"tendermint\"
timeout_propose = \"2s\"
timeout_vote = \"900ms\"
timeout_step = \"400ms\"
empty_block_interval = \"10s\"
";

fn consensus_cases() -> Vec<Case> {
    let mut found = cases(
        "consensus.kind",
        "kind = \"tendermint\"",
        &[
            ("GossipKind", "kind = \"gossip\""),
            ("RollupKind", "kind = \"snark-rollup\""),
            ("UnknownKind", "kind = \"paxos\""),
            ("WrongType", "kind = 3"),
        ],
    );
    found.extend(cases(
        "consensus.timeout_vote",
        "timeout_vote = \"900ms\"",
        &[
            ("DurationForm", "timeout_vote = \"1.5s\""),
            ("WrongType", "timeout_vote = 900"),
            ("BelowMin", "timeout_vote = \"49ms\""),
            ("AboveMax", "timeout_vote = \"60001ms\""),
            (
                "AboveMax",
                "timeout_vote = \"999999999999999999999999999999999999999999s\"",
            ),
        ],
    ));
    let lone = "[consensus]\nkind = \"solo\"\n";
    let second = "[[validators]] # second\nname = \"bob\"";
    found.extend([
        case("MissingKey", "consensus", CONSENSUS, "").without_line(),
        case(
            "WrongType",
            "consensus",
            CONSENSUS,
            "consensus = \"solo\"\n",
        ),
        case("MissingKey", "consensus.kind", "kind = \"tendermint\"", "").at_line("[consensus]"),
        case(
            "UnknownKey",
            "consensus.timeout_votes",
            "timeout_vote =",
            "timeout_votes =",
        ),
        case(
            "KeyOfOtherKind",
            "consensus.block_interval",
            "kind =",
            "block_interval = \"1s\"\nkind =",
        )
        .at_line("block_interval"),
        case("SoloWithMany", "validators[1]", CONSENSUS, lone)
            .with_change("[[validators]]\nname = \"bob\"", second)
            .at_line("# second"),
    ]);
    let section = |keys: &str| format!("[consensus]\n{keys}\n");
    let with_members = |keys: &str| format!("[membership]\nkind = \"members\"\n{}", section(keys));
    found.extend([
        case(
            "WorkWithValidators",
            "validators[0]",
            CONSENSUS,
            &section("kind = \"pow\""),
        )
        .at_line("[[validators]]"),
        case(
            "StakeWithoutMembership",
            "consensus.kind",
            CONSENSUS,
            &section("kind = \"pos\""),
        ),
        case(
            "UnknownChoice",
            "consensus.retarget",
            CONSENSUS,
            &with_members("kind = \"pow-pos\"\nretarget = \"dark\""),
        ),
        case(
            "DelayWithinEpochs",
            "consensus.recovery_delay",
            CONSENSUS,
            &with_members("kind = \"pos\"\nrecovery_delay = \"63s\""),
        ),
    ]);
    found
}

fn parameter_cases() -> Vec<Case> {
    let mut found = cases(
        "parameters.block_bytes_max",
        "block_bytes_max = \"1MiB\"",
        &[
            ("SizeForm", "block_bytes_max = \"1MB\""),
            ("WrongType", "block_bytes_max = 1.5"),
            ("BelowMin", "block_bytes_max = 131071"),
            ("AboveMax", "block_bytes_max = \"17MiB\""),
        ],
    );
    found.extend(cases(
        "parameters.base_fee_initial",
        "base_fee_initial = 200",
        &[
            ("Negative", "base_fee_initial = -5"),
            ("WrongType", "base_fee_initial = \"200\""),
            ("BelowMin", "base_fee_initial = 7"),
            ("AboveMax", "base_fee_initial = 1_000_000_001"),
            (
                "AboveMax",
                "base_fee_initial = 999999999999999999999999999999999999999999",
            ),
            ("BaseFeeBelowMin", "base_fee_initial = 19"),
        ],
    ));
    let small_block = "block_bytes_max = \"128KiB\"";
    let large_transaction = "transaction_bytes_max = 90_113";
    let unbonding = "parameters.unbonding_blocks";
    found.extend([
        case(
            "UnknownKey",
            "parameters.block_size",
            "base_fee_min = 20",
            "block_size = 20",
        ),
        case(
            "UnbondingTooShort",
            unbonding,
            "unbonding_blocks = 2000",
            "unbonding_blocks = 999",
        ),
        // The default is too short for this age of evidence, and has only the line of its
        // section.
        case(
            "UnbondingTooShort",
            unbonding,
            "unbonding_blocks = 2000",
            "",
        )
        .with_change(
            "evidence_age_blocks_max = 1000",
            "evidence_age_blocks_max = 120_001",
        )
        .at_line("[parameters]"),
        case(
            "TransactionAboveBlock",
            "parameters.transaction_bytes_max",
            "transaction_bytes_max = \"80KiB\"",
            large_transaction,
        )
        .with_change("block_bytes_max = \"1MiB\"", small_block),
    ]);
    found
}

fn account_cases() -> Vec<Case> {
    let own = format!("address = \"{}\"", address(11));
    let other = format!("address = \"{}\"", address(12));
    let mistyped = own.replacen("pyr1", "pyr1q", 1);
    let upper = own.to_uppercase().replace("ADDRESS", "address");
    // The checksums are valid, so that nothing else is wrong.
    let foreign = "address = \"bc1qqqsyqcyq5rqwzqfpg9scrgwpugpzysn7f7w9p\"";
    let short = "address = \"pyr1qqqsyqcyq5rqwzqfpg9scrgwpugpzystw9cfd\"";
    let mut found = cases(
        "accounts[0].address",
        &own,
        &[
            ("AddressMistyped", &mistyped),
            ("AddressForeign", foreign),
            ("AddressUpperCase", &upper),
            ("AddressLength", short),
        ],
    );
    found.extend(cases(
        "accounts[0].balance",
        "balance = \"1000.5\"",
        &[
            ("AmountForm", "balance = \"1,000\""),
            ("AmountForm", "balance = \"-1\""),
            ("AmountTooFine", "balance = \"0.0000000001\""),
            (
                "AmountTooLarge",
                "balance = \"340282366920938463463374607432\"",
            ),
            ("WrongType", "balance = 1000"),
            ("ZeroBalance", "balance = \"0.0\""),
        ],
    ));
    let all_there_is = "balance = \"340282366920938463463374607431.768211455\"";
    let nonce = format!("{own}\nnonce = 1");
    let again = format!("{own} # again");
    found.extend([
        case("MissingKey", "accounts[0].address", &own, "").at_line("[[accounts]]"),
        case("UnknownKey", "accounts[0].nonce", &own, &nonce),
        case("DuplicateAccount", "accounts[1].address", &other, &again),
        case(
            "SupplyTooLarge",
            "accounts[1].balance",
            "balance = \"1000.5\"",
            all_there_is,
        )
        .at_line("balance = \"7\""),
    ]);
    found
}

fn validator_entries() -> String {
    let text = full_document(CHAIN);
    let start = text.find("\n[[validators]]").expect("there are validators");
    text[start..].to_owned()
}

fn validator_name_cases() -> Vec<Case> {
    let mut found = cases(
        "validators[0].name",
        "name = \"alice\"",
        &[
            ("NameLength", "name = \"a name of more than 32 characters\""),
            ("NameLength", "name = \"\""),
            ("NameCharacter", "name = \"al\u{ed}ce\""),
            ("NameEdge", "name = \"alice \""),
        ],
    );
    found.extend([
        case("NoValidator", "validators", &validator_entries(), "").without_line(),
        case("WrongType", "validators[0]", &validator_entries(), "")
            .with_change("format = 1", "format = 1\nvalidators = [7]")
            .at_line("validators = [7]"),
        case("MissingKey", "validators[0].name", "name = \"alice\"", "").at_line("[[validators]]"),
        case(
            "DuplicateName",
            "validators[1].name",
            "name = \"bob\"",
            "name = \"alice\" # again",
        ),
        case(
            "UnknownKey",
            "validators[0].steak",
            "stake =",
            "steak = \"1\"\nstake =",
        )
        .at_line("steak"),
    ]);
    found
}

fn validator_key_cases() -> Vec<Case> {
    let key = |seed: u8| format!("public_key = \"{}\"", secret(seed).public_key());
    let proof = |chain: &str, seed: u8| format!("possession = \"{}\"", possession(chain, seed));
    let upper = key(1).to_uppercase().replace("PUBLIC_KEY", "public_key");
    let small_order = format!("public_key = \"01{}\"", "00".repeat(31));
    let no_point = format!("public_key = \"02{}\"", "00".repeat(31));
    let mut found = cases(
        "validators[0].public_key",
        &key(1),
        &[
            ("Hex", &upper),
            ("Hex", "public_key = \"00ff\""),
            ("WeakKey", &small_order),
            ("WeakKey", &no_point),
        ],
    );
    let zeros = format!("possession = \"{}\"", "00".repeat(64));
    found.extend(cases(
        "validators[0].possession",
        &proof(CHAIN, 1),
        &[
            ("Hex", "possession = \"abc\""),
            ("PossessionRefused", &proof("other-network", 1)),
            ("PossessionRefused", &proof(CHAIN, 3)),
            ("PossessionRefused", &zeros),
        ],
    ));
    let again = format!("{} # again", key(1));
    found.push(
        case("DuplicateKey", "validators[1].public_key", &key(2), &again)
            .with_change(&proof(CHAIN, 2), &proof(CHAIN, 1)),
    );
    found
}

fn stake_cases() -> Vec<Case> {
    let mut found = cases(
        "validators[0].stake",
        "stake = \"100\"",
        &[
            ("StakeTooSmall", "stake = \"0.999999999\""),
            ("StakeTooSmall", "stake = \"0\""),
            ("PowerTooLarge", "stake = \"1152921504606846977\""),
        ],
    );
    // The first may have all the voting power alone; with the second it is too much.
    found.push(
        case(
            "PowerTooLarge",
            "validators[1].stake",
            "stake = \"100\"",
            "stake = \"1152921504606846976\"",
        )
        .at_line("stake = \"50\""),
    );
    found
}

fn peer_cases() -> Vec<Case> {
    let id = "12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp";
    let start = "/ip4/203.0.113.7/tcp/26656";
    let first = format!("\"{start}/p2p/{id}\"");
    let second = format!("\"/dns/seed.example.org/tcp/26656/p2p/{id}\"");
    let long = format!("\"{start}/p2p/{}\"", "x".repeat(400));
    let mut found = cases(
        "network.bootstrap[0]",
        &first,
        &[
            ("PeerLength", &long),
            ("PeerHost", &first.replace("203.0.113.7", "203.0.113")),
            ("PeerPort", &first.replace("26656", "66656")),
            ("PeerTransport", &first.replace("/p2p/", "/pigeon/p2p/")),
            ("PeerKey", "\"abab@203.0.113.7:26656\""),
            (
                "PeerSocket",
                &format!("\"{}@203.0.113.7\"", "ab".repeat(32)),
            ),
            ("PeerId", &first.replace(id, "12D3KooW")),
            ("WrongType", "26656"),
        ],
    );
    let again = format!("{first}, # again");
    let filler = |port: u32| {
        format!(
            "\"{}\",\n",
            first.trim_matches('"').replace("26656", &port.to_string())
        )
    };
    let fillers: String = (1..=63).map(filler).collect();
    found.extend([
        case(
            "UnknownKey",
            "network.peers",
            "[network]",
            "[network]\npeers = []",
        ),
        case(
            "DuplicatePeer",
            "network.bootstrap[1]",
            &format!("{second},"),
            &again,
        ),
        // 63 peers before the two existing ones.
        case(
            "TooMany",
            "network.bootstrap[64]",
            "bootstrap = [\n",
            &format!("bootstrap = [\n{fillers}"),
        )
        .at_line("seed.example.org"),
    ]);
    found
}

const STAKE: &str = "[membership]\nkind = \"stake\"\nself_stake_min = \"1\"\n";

fn membership_cases() -> Vec<Case> {
    // Puts lines before the section `[network]`. The error is in the last of them.
    let section = |variant, field, lines: &str| {
        case(variant, field, "[network]", &format!("{lines}\n[network]"))
            .at_line(lines.lines().next_back().unwrap())
    };
    let stake = |variant, field, line: &str| section(variant, field, &format!("{STAKE}{line}"));
    let bound = |variant, field, line: &str| stake(variant, field, &format!("[bounds]\n{line}"));
    let bob = "name = \"bob\"";
    let operator = format!("operator = \"{}\"", address(1));
    let with_operator = format!("{bob}\n{operator}");
    let bare = possession(CHAIN, 2).to_string();
    let signed = |operator, commission: &str| {
        GenesisValidator {
            operator,
            commission: commission.parse().unwrap(),
            ..validator(CHAIN, "bob", 2, Amount::from_tokens(50))
        }
        .signed(CHAIN, &secret(2))
        .possession
        .to_string()
    };
    let timing = "\"tendermint\"\ntimeout_propose = \"2s\"\ntimeout_vote = \"900ms\"\ntimeout_step = \"400ms\"\nempty_block_interval = \"10s\"";
    let bob_entry = validator_toml(&validator(CHAIN, "bob", 2, Amount::from_tokens(50)));
    vec![
        section(
            "UnknownMembership",
            "membership.kind",
            "[membership]\nkind = \"club\"",
        ),
        section(
            "UnknownKey",
            "membership.quorum",
            "[membership]\nkind = \"members\"\nquorum = \"5%\"",
        ),
        section("SoloWithMembership", "membership", STAKE)
            .with_change(timing, "\"solo\"")
            .with_change(&bob_entry, "")
            .at_line("[membership]"),
        section("SupplyAboveMax", "membership", STAKE)
            .with_change("\"1000.5\"", "\"1000000000000000\"")
            .at_line("[membership]"),
        stake("PercentageForm", "membership.quorum", "quorum = \"5\""),
        stake("AboveMax", "membership.quorum", "quorum = \"91%\""),
        stake(
            "PeriodForm",
            "membership.jail_duration",
            "jail_duration = \"1w\"",
        ),
        stake(
            "UnbondingWithinVote",
            "membership.unbonding_time",
            "unbonding_time = \"7d\"",
        ),
        stake(
            "InflationAboveMax",
            "membership.inflation_min",
            "inflation_min = \"9%\"",
        ),
        section(
            "StakeBelowMin",
            "validators[1].stake",
            &STAKE.replace("\"1\"", "\"51\""),
        )
        .at_line("stake = \"50\""),
        bound("BoundForm", "bounds.quorum", "quorum = \"5%\""),
        bound(
            "BoundExcludesValue",
            "bounds.quorum",
            "quorum = [\"40%\", \"50%\"]",
        ),
        bound("BelowMin", "bounds.quorum", "quorum = [\"0%\", \"50%\"]"),
        bound(
            "InvalidBound",
            "bounds.epoch_blocks",
            "epoch_blocks = [10, 2000]",
        ),
        case(
            "NeedsMembership",
            "validators[1].operator",
            bob,
            &with_operator,
        )
        .with_change(&bare, &signed(Some(address(1)), "0%")),
        case(
            "NeedsMembership",
            "validators[1].commission",
            bob,
            &format!("{bob}\ncommission = \"1%\""),
        )
        .with_change(&bare, &signed(None, "1%")),
        section("DuplicateOperator", "validators[1].operator", STAKE)
            .with_change(bob, &with_operator)
            .with_change(&bare, &signed(Some(address(1)), "0%"))
            .at_line(&operator),
    ]
}

/// Returns cases of settings that are invalid only beside a further section.
fn combination_cases() -> Vec<Case> {
    const APPLICATION: &str = "[application]\nname = \"app\"\n";
    const FREE: &str = "[membership]\nkind = \"members\"\nfree_transactions_per_block = 1\n";
    let with = |section: &str, variant, field, from: &str, to: &str| {
        case(variant, field, from, to).with_change("[network]", &format!("{section}[network]"))
    };
    let timing = "\"tendermint\"\ntimeout_propose = \"2s\"\ntimeout_vote = \"900ms\"\ntimeout_step = \"400ms\"";
    vec![
        with(
            STAKE,
            "RaftWithStake",
            "membership.kind",
            timing,
            "\"raft\"",
        )
        .at_line("kind = \"stake\""),
        with(
            STAKE,
            "TrustBeyondUnbonding",
            "parameters.trusting_period",
            "[parameters]",
            "[parameters]\ntrusting_period = \"15d\"",
        ),
        with(
            STAKE,
            "EvidenceAboveLimit",
            "parameters.transaction_bytes_max",
            "80KiB",
            "79KiB",
        ),
        with(
            STAKE,
            "EvidenceAboveLimit",
            "parameters.block_compute_max",
            "40_000_000",
            "39_999_999",
        ),
        with(
            STAKE,
            "UnsignedOperator",
            "validators[1].possession",
            "\"bob\"",
            "\"bob\"\ncommission = \"1%\"",
        )
        .at_line(&possession(CHAIN, 2).to_string()),
        with(
            FREE,
            "StateWithoutQuota",
            "parameters.state_deposit",
            "[parameters]",
            "[parameters]\nstate_deposit = \"0\"",
        ),
        with(
            STAKE,
            "UnsupportedApplication",
            "application",
            "[network]",
            &format!("{APPLICATION}[network]"),
        )
        .at_line("[application]"),
        case(
            "ApplicationName",
            "application.name",
            "[network]",
            "[application]\nname = \"\"\n[network]",
        )
        .at_line("name = \"\""),
    ]
}
