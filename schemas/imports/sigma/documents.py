"""Reads the YAML documents of a Sigma file with pySigma."""

from __future__ import annotations

from typing import Any, Final

import yaml
from sigma.collection import SigmaCollection
from sigma.rule.base import SigmaYAMLLoader, check_alias_expansion

from tocsin.schemas.imports.parts import MAX_DEPTH, unsupported_error

_SYNONYMS: Final = {"utf16le": "wide"}
"""Modifiers of the specification that pySigma knows only by another name."""


class _RepeatedKey(str):
    """A key that stays apart from an equal one, for two spellings of the same modifiers in one selection."""

    __hash__ = object.__hash__
    __eq__ = object.__eq__


def read_rules(text: str) -> SigmaCollection:
    """Return the rules, correlations and filters of a text, each with its errors, and not yet linked.

    Raises
    ------
    Exception
        The text is not Sigma. pySigma raises several types of exception for malformed documents.
    """
    _check_depth(text)
    documents = [document for document in yaml.load_all(text, SigmaYAMLLoader) if document is not None]
    for document in documents:
        if not isinstance(document, dict):
            raise unsupported_error("a Sigma rule must be a YAML map with title, logsource and detection", "")
        check_alias_expansion(document)
        for section in document.keys() & {"detection", "filter"}:
            document[section] = _respell(document[section])
    return SigmaCollection.from_dicts(documents, collect_errors=True, collect_filters=True, resolve_references=False)


def _check_depth(text: str) -> None:
    """Reject deep nesting before the compiled loader, which is recursive, can overflow the stack."""
    depth = 0
    for event in yaml.parse(text, SigmaYAMLLoader):
        depth += isinstance(event, yaml.CollectionStartEvent) - isinstance(event, yaml.CollectionEndEvent)
        if depth > MAX_DEPTH:
            raise unsupported_error(f"the YAML is nested deeper than {MAX_DEPTH} levels; flatten it", "")


def _respell(found: Any) -> Any:
    """Rewrite the modifiers in a detection. ``cased`` goes last, because some modifiers make pySigma forget it."""
    if isinstance(found, list):
        return list(map(_respell, found))
    if not isinstance(found, dict):
        return found
    respelled = {}
    for key, value in found.items():
        field, *modifiers = str(key).split("|")
        modifiers.sort(key=lambda name: name == "cased")
        name = "|".join([field, *(_SYNONYMS.get(modifier, modifier) for modifier in modifiers)])
        respelled[_RepeatedKey(name) if name in respelled else name] = _respell(value)
    return respelled
