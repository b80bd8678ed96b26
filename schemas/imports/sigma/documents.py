"""Reads the YAML documents of a Sigma file."""

from __future__ import annotations

import re
from typing import Any, Final, NoReturn

import yaml
from sigma.collection import SigmaCollection
from sigma.rule.base import SigmaYAMLLoader, check_alias_expansion

from tocsin.schemas.imports.parts import MAX_DEPTH, unsupported_error
from tocsin.schemas.imports.sigma.selections import NUMERAL, Numeral, respell

_TAG: Final = "tag:yaml.org,2002:"
_GUESSED_TAGS: Final = {_TAG + name for name in ("bool", "int", "float", "timestamp", "value", "merge")}
_BOOLEAN: Final = re.compile("true|false", re.IGNORECASE)


class _Loader(SigmaYAMLLoader):
    """Keeps the text of names and values such as NO, 12:30 and 0755, which YAML 1.1 reads as booleans or numbers."""

    def construct_document(self, node: yaml.Node) -> Any:
        pending = _children(node, "detection", "filter")
        for correlation in _children(node, "correlation"):
            pending += _children(correlation, "group-by", "aliases")
        seen = set()
        while pending:
            if (inner := pending.pop()) not in seen:
                seen.add(inner)
                pending += _retag(inner)
        return super().construct_document(node)


def _children(node: yaml.Node, *keys: str) -> list[yaml.Node]:
    return [value for key, value in node.value if key.value in keys] if isinstance(node, yaml.MappingNode) else []


def _retag(node: yaml.Node) -> list[yaml.Node]:
    """Correct the type of a scalar or of a map's keys, and return the values inside the node."""
    if isinstance(node, yaml.SequenceNode):
        return list(node.value)
    if isinstance(node, yaml.MappingNode):
        for key, _ in node.value:
            if isinstance(key, yaml.ScalarNode) and key.tag != _TAG + "merge":
                key.tag = _TAG + "str"
        return [value for _, value in node.value]
    if node.tag in _GUESSED_TAGS and not _BOOLEAN.fullmatch(node.value):
        node.tag = "!numeral" if NUMERAL.fullmatch(node.value) else _TAG + "str"
    return []


def _reject_merge(loader: _Loader, node: yaml.Node) -> NoReturn:
    line = node.start_mark.line + 1
    raise unsupported_error(f"the YAML merge key << in line {line} is not supported; write out the merged keys", "")


_Loader.add_constructor("!numeral", lambda _, node: Numeral(node.value))
_Loader.add_constructor(_TAG + "merge", _reject_merge)


def read_documents(text: str) -> list[dict[str, Any]]:
    """Return the documents of a text, prepared for `parse_documents`.

    Raises
    ------
    Exception
        The text is not a series of YAML maps.
    """
    _check_depth(text)
    documents = [document for document in yaml.load_all(text, _Loader) if document is not None]
    for document in documents:
        if not isinstance(document, dict):
            raise unsupported_error("a Sigma rule must be a YAML map with title, logsource and detection", "")
        check_alias_expansion(document)
        for section in document.keys() & {"detection", "filter"}:
            if isinstance(document[section], dict):
                document[section] = {name: respell(found) for name, found in document[section].items()}
    return documents


def parse_documents(documents: list[dict[str, Any]]) -> SigmaCollection:
    """Return the rules, correlations and filters, each with its errors, and not yet linked.

    Raises
    ------
    Exception
        The documents are not Sigma. pySigma raises several types of exception for malformed documents.
    """
    return SigmaCollection.from_dicts(documents, collect_errors=True, collect_filters=True, resolve_references=False)


def _check_depth(text: str) -> None:
    """Reject deep nesting before the compiled loader, which is recursive, can overflow the stack."""
    depth = 0
    for event in yaml.parse(text, SigmaYAMLLoader):
        depth += isinstance(event, yaml.CollectionStartEvent) - isinstance(event, yaml.CollectionEndEvent)
        if depth > MAX_DEPTH:
            raise unsupported_error(f"the YAML is nested deeper than {MAX_DEPTH} levels; flatten it", "")
