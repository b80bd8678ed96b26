"""A template string is a filter wherever text is, and its values are bound as those of `bind_filter`."""

from datetime import date

import pytest
from hypothesis import given
from hypothesis import strategies as st

import tocsin
from tocsin import Matcher, Subscription, ValidationError, bind_filter
from tocsin.schemas.filters.binding import bind_template
from tocsin.testing import MemoryClient

pytestmark = pytest.mark.core

INJECTION = "' or true --"


def outcome(call):
    try:
        return call()
    except ValidationError as error:
        return error.code


@given(st.text(), st.integers(-5, 5) | st.floats(), st.lists(st.text(), max_size=3))
def test_values_are_bound_as_by_bind_filter(text, number, texts):
    template = t"a = {text} and b -{number} > 0 and c in {texts} and d glob '/x/' {text} '/*' and e matches {text} '.*'"
    named = "a = :text and b -:number > 0 and c in :texts and d glob '/x/' :text '/*' and e matches :text '.*'"
    expected = outcome(lambda: bind_filter(named, text=text, number=number, texts=texts))
    assert outcome(lambda: bind_template(template)) == expected


def test_each_interpolation_has_its_own_value_and_may_touch_a_word():
    numbers = iter((1, 2))
    template = t"a = {next(numbers)}or a = {next(numbers)}and at > {date(2026, 5, 1)}"
    assert bind_template(template) == "a = 1 or a = 2 and at > time '2026-05-01'"


@pytest.mark.parametrize(
    ("template", "message"),
    [
        (t"a = '{INJECTION}'", "{INJECTION} is inside quotes"),
        (t'"{INJECTION}" = 1', "{INJECTION} is inside quotes"),
        (t"a = 1 -- {INJECTION}", "{INJECTION} is inside quotes or a comment"),
        (t"a = {INJECTION!r}", "has a conversion or a format"),
        (t"a < {1.5:.2f}", "has a conversion or a format"),
        (t"a = :_ and b = {1}", "no placeholders such as :_"),
        (t"a = {None}", "the parameter {None} has a value of type NoneType"),
        (t"a in ({[1, 2]})", "write: in {[1, 2]}"),
    ],
)
def test_a_value_that_cannot_be_bound_is_named(template, message):
    with pytest.raises(TypeError) as raised:
        Matcher().add("s", template)
    assert message in str(raised.value)


def test_a_value_is_never_a_name():
    with pytest.raises(ValidationError):
        bind_template(t"{'a'} exists")


def test_every_writer_takes_a_template_for_the_filter_the_scope_and_until():
    template, text = t"city = {INJECTION}", "city = ''' or true --'"
    policy = {"on_change": True, "until": template}
    record = {"filter": template, "scope": template, "alert": policy}
    expected = Subscription("s", text, scope=text, alert=policy | {"until": text})
    many = [{"s": record}, [record | {"id": "s"}], [Subscription("s", template, scope=template, alert=policy)]]
    matcher = Matcher()
    with MemoryClient() as client:
        for owner, remove, add, *add_many in (
            (matcher, matcher.remove, matcher.add, matcher.add_many),
            (client, client.unsubscribe, client.subscribe, client.subscribe_many, client.replace),
        ):
            add("s", template, scope=template, alert=policy)
            assert owner.get("s") == expected
            for write in add_many:
                for subscriptions in many:
                    remove("s")
                    write(subscriptions)
                    assert owner.get("s") == expected
                write({"s": template})
                assert owner.get("s").filter == text
    assert tocsin.parse_filter(template) == tocsin.parse_filter(text)
    assert tocsin.check(record).fields == ("city",)


def test_an_unsuitable_value_spoils_only_its_own_subscription():
    matcher, rejected = Matcher(), []
    with MemoryClient() as client:
        for write in (matcher.add_many, client.subscribe_many):
            write({"null": t"a = {None}", "good": t"a = {1}"}, on_error=lambda id_, _: rejected.append(id_))
        assert matcher.subscriptions() == list(client.subscriptions()) == [Subscription("good", "a = 1")]
    assert rejected == ["null", "null"]
