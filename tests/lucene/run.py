"""Compare imported query strings with Lucene's own parsers and its Monitor.

    python -m tests.lucene.run --queries 5000

Needs a JDK, and downloads Lucene from Maven Central on the first run. Exits with 1 if an answer differs, or if Tocsin
accepts a query that Lucene rejects, or rejects one for a reason that docs/importing.md does not give.
"""

import argparse
import json
import subprocess
import sys
from collections import Counter
from os import pathsep
from pathlib import Path

import tocsin
from tests.lucene.cases import MAPPING, draw_event, draw_query
from tocsin.stream.base.jvm import jars
from tocsin.stream.base.jvm.java import java_executable

CHECKSUMS = {
    "analysis-common": "124bddea3fa0683d3e174552fba5fcf0f24a2f57f1ccf6957010d010d246db8b",
    "core": "9d70afe194568ca0328b7f762e64eb8094a5e5a76ea3a30b7182f0e7d5f0dd35",
    "memory": "ea77d0b2eb0b3e1f7fa04f2fbe671f5af3ae836cc40320411e195bdc9421f17b",
    "monitor": "37e4e1f5594ee99a160c2d29339900f94c7c2c9451473b4338b9b7d3428abb2a",
    "queries": "c0c5891b390759a0cf503c7864e6eb4d8447cc8df20806a4254bfdf3d2f43a91",
    "queryparser": "b4b57bc3d56c5a1ccc674f55a16086c37700eb151fa749b45887e391ec0f26f9",
}
JARS = [jars.Jar("org.apache.lucene", f"lucene-{name}", "10.3.0", checksum) for name, checksum in CHECKSUMS.items()]

REASONS = {
    "fuzzy matching": "fuzziness",
    "slop": "slop",
    "gives single words": "a pattern that no word can match",
    "minimum_should_match": "a minimum above the number of clauses",
    "no value can satisfy": "an empty range",
    "of the expression": "regular expression syntax",
    "mapping has no field": "an unmapped field",
    "is not a field name": "an unmapped field",
}
"""The documented reasons to reject a valid query, by a part of their message."""


def ask_lucene(queries, events):
    """Return the numbers of the queries that Lucene rejects, and of those that each event matches."""
    jackson = [jar for jar in jars.broker_jars() if jar.name.startswith("jackson-")]
    class_path = pathsep.join(map(str, [*jars._fetch(JARS, None), *jackson]))
    command = [java_executable(), "-XX:TieredStopAtLevel=1", "-cp", class_path, Path(__file__).with_name("Judge.java")]
    request = json.dumps({"queries": queries, "events": events})
    answer = json.loads(subprocess.run(command, input=request, stdout=subprocess.PIPE, text=True, check=True).stdout)
    return set(answer["rejected"]), list(map(set, answer["matches"]))


def compare(queries, events):
    """Return the counts of a comparison, and each difference, the shortest first."""
    invalid, expected = ask_lucene(queries, events)
    counts, differences, accepted = Counter(), [], {}
    matcher = tocsin.Matcher()
    for number, query in enumerate(queries):
        try:
            text = tocsin.format_filter(tocsin.from_bool_query(query, MAPPING, strict=True))
            matcher.add(str(number), text)
            accepted[str(number)] = text
        except tocsin.ValidationError as error:
            reason = next((reason for part, reason in REASONS.items() if part in error.message), None)
            counts["rejected by both" if number in invalid else f"rejected for {reason}"] += 1
            if reason is None and number not in invalid:
                differences.append(f"only Tocsin rejects {json.dumps(query)}: {error}")
    found = [{int(match.id) for match in matches} for matches in matcher.match_many(events)]
    for number in map(int, accepted):
        counts.update(queries=1, pairs=len(events), matches=sum(number in matches for matches in found))
        wrong = [event for event, a, b in zip(events, found, expected, strict=True) if (number in a) != (number in b)]
        if number in invalid:
            differences.append(f"only Lucene rejects {json.dumps(queries[number])}")
        elif wrong:
            differences.append(f"{json.dumps(queries[number])} as {accepted[str(number)]} differs on {wrong[0]}")
    return counts, sorted(differences, key=len)


def main():
    parser = argparse.ArgumentParser(description="Compare imported query strings with Lucene.")
    parser.add_argument("--queries", type=int, default=5000)
    parser.add_argument("--events", type=int, default=100)
    parser.add_argument("--seed", type=int, default=0, help="seed of the first query and the first event")
    options = parser.parse_args()
    queries = [draw_query(options.seed + number) for number in range(options.queries)]
    counts, differences = compare(queries, [draw_event(options.seed + number) for number in range(options.events)])
    print(*differences[:20], sep="\n")
    print(*(f"{count:,} {name}" for name, count in counts.items()), f"{len(differences):,} differences", sep=", ")
    return 1 if differences else 0


if __name__ == "__main__":
    sys.exit(main())
