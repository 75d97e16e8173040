"""The rules by which slots are lent."""

from rpcnet._ledger import RECALL_PRIORITY, Claim, Ledger


def offers(ledger):
    return {holder: ledger.take_offer(holder) for holder in ledger.settle()}


def test_returned_slots_go_to_the_claims_by_rank_and_the_last_gets_the_rest():
    ledger = Ledger(5)
    assert [ledger.join(holder) for holder in "abcd"] == [5, 0, 0, 0]
    ledger.on_demand("b", 0, Claim(1, 0, since=2))
    ledger.on_demand("c", 0, Claim(1, 0, since=1))
    ledger.on_demand("d", 0, Claim(1, 7, since=3))
    assert offers(ledger) == {"a": (0, Claim(3, 7, since=3))}
    ledger.on_demand("a", 1, None)
    assert offers(ledger) == {"a": (0, Claim(2, 0, since=1)), "d": (1, Claim(2, 0, since=1))}
    ledger.leave("a")
    assert offers(ledger) == {"b": (3, None), "c": (1, None), "d": (0, None)}


def test_silent_holder_loses_idle_slots_and_the_surplus_is_recalled_when_it_returns():
    ledger = Ledger(2)
    ledger.join("a")
    ledger.start_call("a")
    ledger.on_demand("b", 0, Claim(5, 0, since=0))
    ledger.check()
    assert "b" not in offers(ledger)
    ledger.check()
    assert offers(ledger)["b"] == (1, None)
    ledger.end_call("a")
    assert [(claim.calls, claim.priority) for _, claim in offers(ledger).values()] == [(1, RECALL_PRIORITY)] * 2


def test_slot_of_continuing_work_is_granted_after_its_end():
    ledger = Ledger(1)
    ledger.join("a")
    ledger.start_call("a")
    ledger.linger("a")
    ledger.on_demand("a", 1000, Claim(1, 0, since=0))
    assert offers(ledger) == {}
    ledger.end_lingering()
    assert offers(ledger) == {"a": (1, None)}


def test_holder_of_an_unused_slot_keeps_its_claim():
    ledger = Ledger(2)
    ledger.start_call("b")
    ledger.join("a")
    ledger.on_demand("a", 0, Claim(1, 0, since=0))
    ledger.check()
    ledger.check()
    ledger.end_call("b")
    assert offers(ledger)["a"][0] > 0
