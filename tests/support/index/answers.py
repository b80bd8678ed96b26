"""Gets and compares the answers of an index in memory and of the oracle."""

from tocsin import Matcher
from tocsin.index.engines.registry import engine_named
from tocsin.index.search.reader import Snapshot
from tocsin.index.updates.memory.memory_index import MemoryIndex
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.semantics.reference import oracle


def snapshot_of(subscriptions, engine="block") -> Snapshot:
    index = MemoryIndex(engine_named(engine))
    index.put(subscriptions)
    return index.snapshot()


def assert_matches_like_the_oracle(snapshot, subscriptions, block, events):
    found = snapshot.match(block)
    matches = zip(found.event.tolist(), map(bytes.decode, snapshot.ids(found)), found.score.tolist(), strict=True)
    expected = [
        (e, *match) for e, event in enumerate(events) for match in oracle.best_matches(subscriptions, event, event.top)
    ]
    assert list(matches) == expected
    return len(expected)


def assert_answers(answers, found):
    assert {text: text in found for text in answers} == answers


def ask_oracle(answers, event):
    return [text for text in answers if oracle.matches(parse_filter(text), event)]


def ask_matcher(answers, event):
    matcher = Matcher()
    matcher.add_many({text: text for text in answers})
    return [match.id for match in matcher.match(event)]
