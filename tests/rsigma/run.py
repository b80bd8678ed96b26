"""Compare converted Sigma rules with RSigma, an independent implementation of the specification.

    python -m tests.rsigma.run --rules 2000

Needs Cargo, and builds the harness of the throughput benchmark on the first run. Exits with 1 if an answer differs.
"""

import argparse
import json
import sys
import tempfile
from pathlib import Path

import tocsin
from benchmarks.throughput.contenders import start_peer
from tests.rsigma.cases import draw_event, draw_rule


def ask_rsigma(rules, events):
    """Return the numbers of the rules that each event matches."""
    with tempfile.TemporaryDirectory() as folder:
        for name, records in (("rules", rules), ("events", events)):
            Path(folder, name).write_text("\n".join(map(json.dumps, records)))
        with start_peer("RSigma", Path(folder)) as peer:
            return list(map(set, peer.answers().matches))


def main():
    parser = argparse.ArgumentParser(description="Compare converted Sigma rules with RSigma.")
    parser.add_argument("--rules", type=int, default=2000)
    parser.add_argument("--events", type=int, default=200)
    parser.add_argument("--seed", type=int, default=0, help="seed of the first rule and the first event")
    options = parser.parse_args()
    rules = [draw_rule(options.seed + number, str(number)) for number in range(options.rules)]
    events = [draw_event(options.seed + number) for number in range(options.events)]
    expected = ask_rsigma(rules, events)
    records = tocsin.from_sigma("\n---\n".join(map(json.dumps, rules)), all_events=True)
    matcher = tocsin.Matcher()
    matcher.add_many(records)
    found = [{int(match.id) for match in matches} for matches in matcher.match_many(events)]
    differences = {
        number: f"only {'Tocsin' if number in ours else 'RSigma'} matches {records[str(number)]['filter']} with {event}"
        for event, ours, theirs in zip(events, found, expected, strict=True)
        for number in ours ^ theirs
    }
    print(*sorted(differences.values(), key=len)[:20], sep="\n")
    matches = sum(map(len, expected))
    print(f"{len(rules):,} rules, {len(events):,} events, {matches:,} matches, {len(differences):,} rules that differ")
    return 1 if differences else 0


if __name__ == "__main__":
    sys.exit(main())
