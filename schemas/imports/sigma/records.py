"""The entry points of the Sigma converter, which report a missing pySigma as an error for users."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any

from tocsin._distribution import install_command
from tocsin.schemas.errors import TocsinError
from tocsin.schemas.imports.parts import LOG_SOURCE_PARTS, unsupported_error

if TYPE_CHECKING:
    from tocsin.schemas.imports.sigma.rule_set import RuleSet


def from_sigma(
    text: str, pipelines: Sequence[str] = (), log_source: Mapping[str, str] | None = None
) -> dict[str, dict[str, Any]]:
    """Convert Sigma rules to subscription records by id, as `tocsin.Matcher.add_many` takes them.

    Parameters
    ----------
    text
        One or more YAML documents: rules, correlations and filters.
    pipelines
        The names of installed pySigma pipelines, or the paths of pipeline files.
    log_source
        The event field that must equal a rule's ``product``, ``category`` or ``service``, by that name. By default, a
        rule applies to every event.

    Raises
    ------
    ValidationError
        ``import.unsupported`` for the first rule that is invalid or cannot be converted.
    TocsinError
        As `create_rule_set`.
    """
    rules = create_rule_set([pipelines] if isinstance(pipelines, str) else pipelines, log_source or {})
    from tocsin.schemas.imports.sigma.rule_set import Skipped

    rules.add("text", text)
    records = {}
    for result in rules.convert():
        if isinstance(result, Skipped):
            raise unsupported_error(result.reason, result.place)
        records[result.id] = result.record
    return records


def create_rule_set(pipelines: Sequence[str], log_source: Mapping[str, str]) -> RuleSet:
    """Return an empty rule set; the parameters are those of `from_sigma`.

    Raises
    ------
    TocsinError
        pySigma is not installed, a pipeline cannot be loaded, or ``log_source`` has an unknown key.
    """
    for part in log_source:
        if part not in LOG_SOURCE_PARTS:
            raise TocsinError(f"a log source has no {part!r:.40}; expected one of: {', '.join(LOG_SOURCE_PARTS)}")
    if find_spec("sigma") is None or find_spec("sigma.collection") is None:
        raise TocsinError(f"converting Sigma rules needs pySigma; install it with: {install_command('sigma')}")
    from tocsin.schemas.imports.sigma.rule_set import RuleSet

    return RuleSet(pipelines, log_source)
