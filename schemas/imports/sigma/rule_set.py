"""Conversion of a set of Sigma files, in which filters and correlations can refer to the rules of other files."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from sigma.correlations import SigmaCorrelationRule, SigmaRuleReference
from sigma.exceptions import SigmaError
from sigma.filters import SigmaFilter
from sigma.modifiers import reverse_modifier_mapping
from sigma.plugins import InstalledSigmaPlugins
from sigma.processing.pipeline import ProcessingPipeline
from sigma.rule import SigmaRule

from tocsin.schemas.errors import TocsinError
from tocsin.schemas.expression import And, Expression
from tocsin.schemas.filters.printer import format_filter
from tocsin.schemas.imports.parts import LOG_SOURCE_PARTS, combine, unsupported_error
from tocsin.schemas.imports.sigma.correlations import convert_correlation
from tocsin.schemas.imports.sigma.detections import convert_detection, equals_text
from tocsin.schemas.imports.sigma.documents import parse_documents, read_documents
from tocsin.schemas.imports.sigma.modifiers import apply_pipeline

Rule = SigmaRule | SigmaCorrelationRule


class Converted(NamedTuple):
    """A rule's file and title, its subscription id, and its record without the id. No limit has been checked yet."""

    place: str
    id: str
    record: dict[str, Any]


class Skipped(NamedTuple):
    """A file or a rule that was not converted, and the reason."""

    place: str
    reason: str


class RuleSet:
    """Collects Sigma files, and then converts them.

    Parameters
    ----------
    pipelines
        The names of installed pySigma pipelines, or the paths of pipeline files.
    log_source
        The event field that must equal a rule's ``product``, ``category`` or ``service``, by that name.

    Raises
    ------
    TocsinError
        A pipeline cannot be loaded.
    """

    def __init__(self, pipelines: Sequence[str], log_source: Mapping[str, str]) -> None:
        self._pipeline = _load_pipelines(pipelines)
        self._log_source = log_source
        self._rules: list[tuple[str, Rule]] = []
        self._filters: list[tuple[str, SigmaFilter]] = []
        self._invalid_filters: list[tuple[str, dict[str, Any]]] = []
        self._correlations: list[Any] = []
        self._skipped: list[Skipped] = []
        self._named: dict[str, Rule] = {}
        self._texts: dict[int, str | Skipped] = {}

    def __len__(self) -> int:
        return len(self._rules) + len(self._skipped)

    def add(self, name: str, text: str) -> None:
        """Read the text of the file ``name``. `convert` reports its errors."""
        filters = []
        try:
            documents = read_documents(text)
            # pySigma forgets which rules an invalid correlation or filter refers to.
            self._correlations += [one["correlation"] for one in documents if "correlation" in one]
            filters = [one for one in documents if "filter" in one and not one.keys() & {"correlation", "action"}]
            found = parse_documents(documents)
        except Exception as error:
            self._skipped.append(Skipped(name, _describe(error)))
            self._invalid_filters += [(name, one) for one in filters]
            return
        self._invalid_filters += [(name, one) for one, part in zip(filters, found.filters, strict=False) if part.errors]
        parts: list[Rule | SigmaFilter] = [*found.rules, *found.filters]
        of_parts = {id(error) for part in parts for error in part.errors}
        self._skipped += [Skipped(name, _describe(error)) for error in found.errors if id(error) not in of_parts]
        for part in parts:
            place = f"{name}: {part.title!s:.80}" if part.title else name
            if part.errors:
                self._skipped.append(Skipped(place, _describe(part.errors[0])))
            elif isinstance(part, SigmaFilter):
                self._filters.append((place, part))
            else:
                self._rules.append((place, part))
                for reference in filter(None, (part.id, part.name)):
                    self._named.setdefault(str(reference), part)

    def convert(self) -> Iterator[Converted | Skipped]:
        """Convert the rules in their order. One that only serves a correlation has no subscription of its own."""
        yield from self._skipped
        for place, one in self._filters:
            yield from (Skipped(place, problem) for problem in self._link(one))
        uses = [
            (id(self._find(name)), one.get("generate") is True)
            for one in self._correlations
            for name in _references(one)
        ]
        hidden = {used for used, _ in uses} - {used for used, generates in uses if generates}
        places: dict[str, str] = {}
        for place, rule in self._rules:
            if id(rule) in hidden:
                continue
            id_ = str(rule.id or rule.name or rule.title)
            try:
                if id_ in places:
                    raise unsupported_error(f"its id is also that of {places[id_]}; give each rule its own", "")
                record = self._record(rule)
            except Exception as error:
                yield Skipped(place, _describe(error))
            else:
                places[id_] = place
                yield Converted(place, id_, record)

    def _link(self, one: SigmaFilter) -> Iterator[str]:
        """Resolve the references of a filter, and yield a problem for each one that has no effect."""
        if isinstance(one.filter.rules, str):
            return
        for name in [str(reference.reference) for reference in one.filter.rules]:
            found = self._find(name)
            if not isinstance(found, SigmaRule):
                yield _describe_reference(name, found)
            elif found.logsource not in one.logsource:
                yield f"the rule {name!r:.60} that it refers to has another logsource; give both the same"
            elif name not in (found.name, str(found.id)):
                one.filter.rules.append(SigmaRuleReference(str(found.id or found.name)))

    def _is_meant_for(self, document: dict[str, Any], rule: SigmaRule) -> bool:
        """Return whether an invalid filter may be meant for a rule."""
        names, source = _references(document["filter"]), document.get("logsource")
        if [name.lower() for name in names] not in ([], ["any"]):
            return any(self._find(name) is rule for name in names)
        source = source if isinstance(source, dict) else {}
        return all(source.get(part) in (None, getattr(rule.logsource, part)) for part in LOG_SOURCE_PARTS)

    def _find(self, name: str) -> Rule | None:
        return self._named.get(name) or self._named.get(name.lower())

    def _record(self, rule: Rule) -> dict[str, Any]:
        if isinstance(rule, SigmaRule):
            return {"filter": self._filter_text(rule), "labels": _labels(rule)}
        rule.referenced_rules = rule.rules or []
        counted = []
        for reference in rule.referenced_rules:
            found = self._find(str(reference.reference))
            if not isinstance(found, SigmaRule):
                raise unsupported_error(_describe_reference(str(reference.reference), found), "")
            reference.rule = found
            counted.append(self._filter_text(found))
        self._pipeline.apply(rule)
        policy = convert_correlation(rule)
        return {"filter": counted[0], "alert": policy, "labels": _labels(rule)}

    def _filter_text(self, rule: SigmaRule) -> str:
        """Return the filter of a rule. Filters and pipelines change the rule, so they must be applied only once."""
        if id(rule) not in self._texts:
            try:
                self._texts[id(rule)] = format_filter(self._expression(rule))
            except Exception as error:
                self._texts[id(rule)] = Skipped("", _describe(error))
        text = self._texts[id(rule)]
        if isinstance(text, Skipped):
            raise unsupported_error(text.reason, "")
        return text

    def _expression(self, rule: SigmaRule) -> Expression:
        sources = {field: getattr(rule.logsource, name) for name, field in self._log_source.items()}
        tests = [equals_text(field, source) for field, source in sources.items() if source]
        for name, document in self._invalid_filters:
            if self._is_meant_for(document, rule):
                raise unsupported_error(f"its filter in {name} is invalid; correct or remove the filter", "")
        for _, one in self._filters:
            one.apply_on_rule(rule)
        apply_pipeline(self._pipeline, rule)
        detection = convert_detection(rule)
        return combine(And, [*tests, *(detection.args if isinstance(detection, And) else (detection,))])


def _references(section: Any) -> list[str]:
    """Return the rules that a correlation or a filter names, even if it is invalid."""
    found = (section.get("rules") if isinstance(section, dict) else None) or []
    return list(map(str, found if isinstance(found, list) else [found]))


def _describe_reference(name: str, found: Rule | None) -> str:
    problem = "is missing or invalid; pass its file too" if found is None else "is a correlation; name a plain rule"
    return f"the rule {name!r:.60} that it refers to {problem}"


def _labels(rule: Rule) -> dict[str, str]:
    level = rule.level.name.lower() if rule.level else None
    tags = ",".join(map(str, rule.tags))
    labels = {"id": rule.id, "title": rule.title, "level": level, "tags": tags, "author": rule.author}
    return {name: str(label) for name, label in labels.items() if label}


def _load_pipelines(names: Sequence[str]) -> ProcessingPipeline:
    if not names:
        return ProcessingPipeline()
    plugins = InstalledSigmaPlugins.autodiscover(include_backends=False, include_validators=False)
    try:
        return plugins.get_pipeline_resolver().resolve(list(names))
    except Exception as error:
        raise TocsinError(
            f"cannot load the pipelines: {_describe(error)}; pass a pipeline file, or the name of an installed "
            f"pipeline ({', '.join(sorted(plugins.pipelines)) or 'there is none'})"
        ) from error


def _describe(error: Exception) -> str:
    """Return an error's message on one line."""
    if isinstance(error, TocsinError):
        return str(getattr(error, "message", error))
    message = f"{' '.join(str(error).split()):.300}"
    if unsuited := re.match(r"Modifier (\w+) incompatible", message):
        return (
            f"the modifier {reverse_modifier_mapping.get(unsuited[1], unsuited[1])} does not suit its value or the "
            "modifiers before it; change the value, or remove or reorder the modifiers"
        )
    return message if isinstance(error, SigmaError) else f"it is not valid Sigma: {message}"
