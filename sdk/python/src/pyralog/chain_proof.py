"""Verification of `PYRPRF` files: claim → root in a header → certificate → validators."""

from dataclasses import dataclass

from .block import has_thirds, summarize_receipt, verify_certificate, verify_light_block
from .errors import VerificationError, ensure
from .generated import codecs
from .generated import types as t
from .merkle import peaks_root, verify_inclusion, verify_state
from .rules import is_ascending
from .trust_anchor import TrustAnchor


@dataclass(frozen=True)
class ProvedClaim:
    """Claim that holds after block `height`, or for a transaction in it. `header` commits to it."""

    height: int
    header: t.Header


@dataclass(frozen=True)
class ProvedState(ProvedClaim):
    key: t.StateKey
    value: bytes | None


@dataclass(frozen=True)
class ProvedReceipt(ProvedClaim):
    receipt: t.Receipt
    position: int


@dataclass(frozen=True)
class ProvedTransaction(ProvedClaim):
    signed_id: str
    position: int


@dataclass(frozen=True)
class ProvedEvent(ProvedClaim):
    event: t.Event
    index: int
    receipt: t.ReceiptSummary
    position: int


@dataclass(frozen=True)
class ProvedJournalEntry(ProvedClaim):
    journal: str
    index: int
    entry: bytes


def verify_claim(proof: t.ChainProof) -> ProvedClaim:
    """Verifies only that the header commits to the claim. The caller must verify the header."""
    claim, header = proof["claim"], proof["header"]
    # The state root and the receipts root of a header are those after its parent.
    parent = header["height"] - 1
    if "state" in claim:
        state = claim["state"]["proof"]
        key = codecs.StateKey.decode(state["key"])
        is_in_tree = isinstance(key, str) or not key.keys() & {"journal_entry", "journal_node"}
        ensure(is_in_tree, "not_in_tree", "the state root does not cover keys of this kind")
        return ProvedState(parent, header, key, verify_state(state, header["state_root"]))
    if "receipt" in claim:
        receipt, place = claim["receipt"]["receipt"], claim["receipt"]["place"]
        verify_inclusion(place, header["receipts_root"], codecs.ReceiptSummary.encode(summarize_receipt(receipt)))
        return ProvedReceipt(parent, header, receipt, place["index"])
    if "transaction" in claim:
        signed_id, place = claim["transaction"]["transaction"], claim["transaction"]["place"]
        verify_inclusion(place, header["tx_root"], bytes.fromhex(signed_id))
        return ProvedTransaction(header["height"], header, signed_id, place["index"])
    if "event" in claim:
        fields = claim["event"]
        event, summary, outcome = fields["event"], fields["receipt"], fields["receipt"]["outcome"]
        verify_inclusion(fields["place"], header["receipts_root"], codecs.ReceiptSummary.encode(summary))
        if "applied" not in outcome:
            raise VerificationError("invalid_inclusion", "a failed transaction has no events")
        verify_inclusion(fields["event_place"], outcome["applied"]["events_root"], codecs.Event.encode(event))
        return ProvedEvent(parent, header, event, fields["event_place"]["index"], summary, fields["place"]["index"])
    entry = claim["journal_entry"]
    value = verify_state(entry["journal"], header["state_root"])
    name, journal = read_journal(codecs.StateKey.decode(entry["journal"]["key"]), value)
    verify_inclusion(entry["place"], peaks_root(journal["entries"]), entry["entry"])
    return ProvedJournalEntry(parent, header, name, entry["place"]["index"], entry["entry"])


def read_journal(key: t.StateKey, value: bytes | None) -> tuple[str, t.JournalState]:
    """Returns the name and the state of the journal in a state entry."""
    if isinstance(key, str) or "journal" not in key or value is None:
        raise VerificationError("not_a_journal", "the state proof is not about an existing journal")
    return key["journal"]["journal"], codecs.JournalState.decode(value)


def verify_chain_proof(proof: t.ChainProof, anchor: TrustAnchor) -> ProvedClaim:
    """Verifies a proof offline, against the trust anchor of height 0."""
    genesis, height, trusted = anchor.trusted.genesis, anchor.trusted.height, anchor.trusted.next_validators
    ensure(height == 0, "not_genesis", f"proof files need the trust anchor of height 0, not {height}")
    claim = verify_claim(proof)
    set_proof = proof.get("validator_set_proof") or {"transitions": [], "validators": trusted}
    heights = [transition["header"]["height"] for transition in set_proof["transitions"]] + [claim.header["height"]]
    ensure(is_ascending(heights), "unordered_transitions", "the changes of validators are out of order")
    message = "the signers are not a quorum of the trusted set"
    for transition in set_proof["transitions"]:
        ensure(has_thirds(verify_light_block(genesis, transition), trusted, 2), "not_enough_trust", message)
        trusted = transition["next_validators"]
    signers = verify_certificate(genesis, proof["header"], proof["certificate"], set_proof["validators"])
    ensure(has_thirds(signers, trusted, 2), "not_enough_trust", message)
    return claim
