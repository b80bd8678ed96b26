"""Feeds as they are on the web: each field comes from the right element, and a repair is never silent."""

import sys
import time

import pytest

from tocsin import TocsinError
from tocsin.stream.apps.cli.support.feeds.reader import read_feed

MEDIA = "http://search.yahoo.com/mrss/"
PREFIXES = (
    f'xmlns:m="{MEDIA}" xmlns:dc="http://purl.org/dc/elements/1.1/" xmlns:a="http://www.w3.org/2005/Atom" '
    'xmlns:content="http://purl.org/rss/1.0/modules/content/" xmlns:x="urn:other" '
    'xmlns:itunes="http://www.itunes.com/dtds/podcast-1.0.dtd"'
)


def rss(*items):
    return f"<rss {PREFIXES}><channel>{''.join(f'<item>{item}</item>' for item in items)}</channel></rss>"


def atom(*entries, head=""):
    body = "".join(f"<entry>{entry}</entry>" for entry in entries)
    return f'<feed xmlns="http://www.w3.org/2005/Atom" {PREFIXES}>{head}{body}</feed>'


def titled(title, declared):
    return f'<?xml version="1.0" encoding="{declared}"?>' + rss(f"<title>{title}</title>")


@pytest.fixture
def read(capsys):
    """Return a function that gives the events of a feed and its warnings."""
    return lambda feed, encoding=None: (
        read_feed(feed.encode() if isinstance(feed, str) else feed, encoding),
        capsys.readouterr().err,
    )


def photo(caption):
    return f"<m:content><m:title>Photo</m:title><m:description>{caption}</m:description></m:content>"


NESTED = (
    "<title>No</title><link>/no</link><description>No</description><pubDate>1 Jan 2001</pubDate><author>No</author>"
)
OWN = "<title>Tide</title><link>/tide</link><description>High</description>"


@pytest.mark.parametrize("holder", ["image", "source", "x:related"])
def test_a_nested_element_replaces_no_field(read, holder):
    nested = f"<{holder}>{NESTED}<category>No</category><guid>no</guid></{holder}>"
    expected = {"id": "/tide", "link": "/tide", "title": "Tide", "text": "Tide\nHigh"}
    assert read(rss(OWN + nested, nested + OWN)) == ([expected] * 2, "")


@pytest.mark.parametrize(
    ("item", "field", "value"),
    [
        (photo("Pier") + "<description>Body</description>" + photo("Gull"), "text", "Photo\nBody\nPier\nGull"),
        (
            "<content:encoded>C</content:encoded><description>A</description><itunes:summary>B</itunes:summary>",
            "text",
            "A\nB\nC",
        ),
        (f"<m:group>{photo('Pier')}</m:group>", "text", "Photo\nPier"),
        ("<m:title>No</m:title><dc:title>No</dc:title><title>Tide</title><x:title>No</x:title>", "title", "Tide"),
        ("<title>The &lt;dialog&gt; element</title>", "title", "The <dialog> element"),
        ("<title>&lt;b&gt;Ebb&lt;/b&gt; &amp;amp; flow</title>", "title", "Ebb & flow"),
        ("<title>CafÃ©</title><description>&#147;Nord&#148;</description>", "text", "CafÃ©\n“Nord”"),
        (
            "<description><![CDATA[<p a='>'>x<y, ?a&copy=2<!-- <p> --><style>p{}</style>]]></description>",
            "text",
            "x<y, ?a&copy=2",
        ),
        ("<description>One<p>t<b>w</b>o</p>three</description>", "text", "One two three"),
        ("<a:content type='image/png'>iVBORw0K</a:content><title>Map</title>", "text", "Map"),
        ("<a:content mode='base64' type='text/html'>PGI+VGlkZTwvYj4=</a:content>", "text", "Tide"),
        (
            "<link>https://a.org/1</link><a:link rel='self' href='/feed'/><x:link>/no</x:link>",
            "link",
            "https://a.org/1",
        ),
        ("<categories><category>a<url>/no</url></category></categories>", "categories", ["a"]),
        ("<author><uri>https://a.org/</uri></author>", "author", None),
        ('<description>&lt;a href="/no"&lt;img&gt;Tide</description>', "text", "Tide"),
        ("<guid>https://a.org/1</guid>", "link", "https://a.org/1"),
        ("<guid isPermaLink='false'>https://a.org/1</guid>", "link", None),
        ("<guid>17</guid><a:link href='/tide'/>", "link", "/tide"),
        ("<link xml:base='https://a.org/news/'>tide</link>", "link", "https://a.org/news/tide"),
        (
            "<category>a</category><dc:subject>a</dc:subject><m:keywords>b, c</m:keywords>",
            "categories",
            ["a", "b", "c"],
        ),
        ("<dc:creator>Kim</dc:creator><dc:creator>Ana</dc:creator><dc:creator/>", "authors", ["Kim", "Ana"]),
        ("<dc:creator>Kim</dc:creator><dc:creator>Ana</dc:creator>", "author", "Ana"),
        ("<author>k@a.org (Kim)</author><author>Ana &lt;a@a.org&gt;</author>", "authors", ["Kim", "Ana"]),
        ("<author>k@a.org</author><author>Ana (Desk)</author>", "authors", ["k@a.org", "Ana (Desk)"]),
    ],
)
def test_fields(read, item, field, value):
    (event,), warnings = read(rss(item))
    assert (event.get(field), warnings) == (value, "")


def test_an_atom_entry_without_an_author_has_that_of_its_source_or_its_feed(read):
    own = "<author><name>Ana</name><email>a@a.org</email></author>"
    feed = atom(
        "", own, "<source><author><name>Wire</name></author></source>", head="<author><name>Kim</name></author>"
    )
    found = [(event["author"], event["authors"]) for event in read(feed)[0]]
    assert found == [("Kim", ["Kim"]), ("Ana (a@a.org)", ["Ana"]), ("Wire", ["Wire"])]


@pytest.mark.parametrize(
    "feed",
    [
        '<r:rss xmlns:r="urn:rss"><r:channel><r:item><r:title>Tide</r:title></r:item></r:channel></r:rss>',
        f"<a:feed {PREFIXES}><a:entry><a:title>Tide</a:title></a:entry></a:feed>",
        '<entry xmlns="http://www.w3.org/2005/Atom"><title>Tide</title></entry>',
    ],
)
def test_the_root_may_have_a_prefix_or_be_one_entry(read, feed):
    assert read(feed) == ([{"title": "Tide", "text": "Tide"}], "")


def test_rss_1_has_its_items_beside_the_channel(read):
    feed = (
        '<r:RDF xmlns:r="http://www.w3.org/1999/02/22-rdf-syntax-ns#" xmlns="http://purl.org/rss/1.0/">'
        '<channel><title>Port</title></channel><item r:about="urn:1"><title>Tide</title></item></r:RDF>'
    )
    assert read(feed) == ([{"feed": "Port", "id": "urn:1", "title": "Tide", "text": "Tide"}], "")


@pytest.mark.parametrize(
    ("date", "published"),
    [
        *((date, "2026-03-04T09:30:00Z") for date in ("2026/03/04 09:30:00", "2026.3.4 10:30 +0100", "1772616600")),
        *((date, "2026-03-04T09:30:00Z") for date in ("1772616600000", "04.03.2026 09:30", "2026年3月4日 09:30")),
        *((date, "2026-03-04T00:00:00Z") for date in ("2026/03/04", "4 March 2026", "March 4, 2026", "20260304")),
        ("03/25/2026 9:30 PM", "2026-03-25T21:30:00Z"),
        ("Wed, 04 Mar 2026 10.30 +0100", None),
        ("25/03/2026", "2026-03-25T00:00:00Z"),
        ("2026-03", "2026-03-01T00:00:00Z"),
        *((date, None) for date in ("03/04/2026", "2026/13/04 09:30", "2026-02-30", "31 Feb 2026 09:30 GMT", "12")),
        *((date, None) for date in ("2026 at noon", "2026030409", "20 minutes ago", "09:30", "2026-03-04 25:30")),
    ],
)
def test_a_date_is_right_or_omitted_with_a_warning(read, date, published):
    (event,), warnings = read(rss(f"<pubDate>{date}</pubDate>"))
    assert (event.get("published"), date in warnings) == (published, published is None)


@pytest.mark.parametrize(
    ("item", "field", "value", "cause"),
    [
        ("<title>R&D</title>", "title", "R&D", "'&'"),
        ("<link>/?a=1&copy=2&amp;b=3</link>", "link", "/?a=1&copy=2&b=3", "'&'"),
        ("<a:link href='/?a=1&copy=2&lt=<'/>", "link", "/?a=1&copy=2&lt=<", "'&'"),
        ("<title>New&nbsp;caf&eacute; &LT;</title>", "title", "New café <", "&nbsp;"),
        ("<title>a &what; b</title>", "title", "a &what; b", "&what;"),
        ("<title>Late\x08 ferry\x0bnow\x00</title>", "title", "Late ferry now", "control character"),
        ("<title>a&#8;&#x110000; &#55357;&#56613;</title>", "title", "a 🔥", "character reference"),
        ("<title>1 < 2 ]]> <k@a.org></title>", "title", "1 < 2 ]]> <k@a.org>", "'<'"),
        ("<description>a<br>b<img src=x.png alt alt></i></description>", "text", "a b", "<img>"),
        ("<slash:comments>3</slash:comments><media:title>Tide</media:title>", "title", "Tide", "'slash'"),
    ],
)
def test_a_stray_character_is_repaired_with_one_warning(read, item, field, value, cause):
    events, warnings = read("\n" + rss(item, item, "<title>Sound</title>"))
    assert [events[0][field], events[1][field], events[2]["title"]] == [value, value, "Sound"]
    assert cause in warnings
    assert "line 2" in warnings
    assert len(set(warnings.splitlines())) == len(warnings.splitlines())


def test_cdata_and_comments_need_no_repair(read):
    feed = rss("<!-- R&D <item> --><title><![CDATA[R&D < &what;]]></title>") + "<!-- cached -->\n"
    assert read(feed) == ([{"title": "R&D < &what;", "text": "R&D < &what;"}], "")


@pytest.mark.parametrize("layout", ["<br /><b>Notice</b>: x\n{}", "{}\n<script>a < b</script>"])
def test_a_servers_output_around_the_feed_is_ignored_with_a_warning(read, layout):
    events, warnings = read(layout.format(titled("Tide", "utf-8")))
    assert (events[0]["title"], "outside the feed" in warnings) == ("Tide", True)


def test_a_second_feed_in_the_file_is_not_dropped(read):
    with pytest.raises(TocsinError, match="one feed at a time"):
        read(rss(OWN) + rss(OWN))


def test_a_download_is_rejected_wherever_it_is_cut_off(read):
    feed = rss("<title>R&D é</title><!-- </rss> -->", "<description><![CDATA[</item></rss>]]></description>").encode()
    for end in range(len(feed)):
        with pytest.raises(TocsinError, match="cut off" if end > feed.index(b">") else "feed"):
            read(feed[:end])


@pytest.mark.parametrize(
    ("title", "declared", "written", "is_warned"),
    [
        ("① 地震", "Shift_JIS", "cp932", False),
        ("喆 新闻", "gb2312", "gbk", False),
        ("똠 뉴스", "euc-kr", "cp949", False),
        ("“Café” €", "ISO-8859-1", "cp1252", False),
        ("ข่าว", "windows-874", "cp874", False),
        ("Новости", "koi8-r", "koi8-r", False),
        ("Café", "utf-8", "utf-16", True),
        ("Café", "iso-8859-1", "utf-8-sig", True),
        ("Café", "utf-16", "utf-16-be", False),
        ("Café", "utf-16", "utf-8", True),
        ("Новости", "windows-1251", "utf-8", True),
    ],
)
def test_encodings_are_read_as_browsers_read_them(read, title, declared, written, is_warned):
    (event,), warnings = read(titled(title, declared).encode(written))
    assert (event["title"], bool(warnings)) == (title, is_warned)


def test_a_feed_that_is_not_in_its_declared_encoding_needs_the_option(read):
    feed = titled("“Café”", "utf-8").encode("cp1252")
    with pytest.raises(TocsinError, match=r"not valid UTF-8, first in line 1.*--encoding"):
        read(feed)
    (event,), warnings = read(feed, "cp1252")
    assert (event["title"], warnings) == ("“Café”", "")


def test_the_option_does_not_garble_a_feed_that_has_become_utf8(read):
    (event,), warnings = read(titled("Müller", "utf-8"), "cp1252")
    assert (event["title"], "is UTF-8" in warnings) == ("Müller", True)


def test_one_stray_byte_is_replaced_with_a_warning_and_a_written_replacement_character_is_kept(read):
    (event,), warnings = read(titled("\ufffd\ufffd\na#", "utf-8").encode().replace(b"#", b"\xe9"))
    assert event["title"] == "\ufffd\ufffd a\ufffd"
    assert "in line 2" in warnings
    assert "--encoding" in warnings


@pytest.mark.parametrize("declared", ["utf-8", "klingon", "zlib"])
def test_text_in_an_unknown_encoding_is_rejected(read, declared):
    with pytest.raises(TocsinError, match="encoding"):
        read(titled("Новости", declared).encode("cp1251"))


def test_entities_are_text_and_never_come_from_a_file(read, tmp_path):
    (tmp_path / "other").write_text("private")
    doctype = f'<!DOCTYPE rss [<!ENTITY a "Caf&#233;"><!ENTITY b "&a;&a;"><!ENTITY c SYSTEM "{tmp_path}/other">]>'
    (event,), warnings = read(doctype + rss("<title>&a; &b; &c;</title>"))
    assert (event["title"], "&b;" in warnings) == ("Café &b; &c;", True)


def test_entities_cannot_inflate_a_feed(read):
    with pytest.raises(TocsinError, match="entities"):
        read(f'<!DOCTYPE rss [<!ENTITY a "{"x" * 100_000}">]>' + rss(f"<title>{'&a;' * 100_000}</title>"))


@pytest.mark.parametrize("piece", ['<a x="', "<a ", "<b>", "</b>", "&a", "<!a", "a@", "1", "&lt;a x='", "&lt;!--"])
def test_repetitive_text_takes_linear_time(read, piece):
    item = "".join(f"<{name}>{piece * 20_000} </{name}>" for name in ("description", "title", "author", "pubDate"))
    start = time.process_time()
    assert len(read(rss(item))[0]) == 1
    assert time.process_time() - start < (25 if sys.gettrace() else 5)  # make coverage traces every line


def test_a_missing_quote_hides_no_item(read):
    events, warnings = read(rss("<title>A</title><enclosure url='/a/>", "<title>B</title><enclosure url='/>"))
    assert ([event["title"] for event in events], "'<'" in warnings) == (["A", "B"], True)


@pytest.mark.parametrize("middle", ["<b\nclass='x'>o</b\n>", "<!--\n-->o", "<?php echo $a->b ?>o"])
def test_markup_adds_nothing_to_a_word(read, middle):
    events, warnings = read(rss(f"<description>St{middle}rm</description>", "<title>R&D</title>"))
    assert (events[0]["text"], f"line {1 + middle.count(chr(10))}:" in warnings) == ("Storm", True)


@pytest.mark.parametrize(
    ("item", "text"),
    [
        ("<description>Viel Spaß&#160;heute</description>", "Viel Spaß heute"),
        ("<description>Un café&#160;&#160;noir</description>", "Un café noir"),
        ("<title>NESCAFÉ® prices</title>", "NESCAFÉ® prices"),
        ("<description><![CDATA[a&nbsp &copy b &#8220c &notice &amp;lt;]]></description>", "a © b “c &notice &lt;"),
        ("<description><![CDATA[<font>S</font>torm<wbr>flut]]></description>", "Stormflut"),
        ("<description type='plain/text'>Storm warning</description>", "Storm warning"),
    ],
)
def test_ordinary_text_is_not_garbled_or_dropped(read, item, text):
    (event,), warnings = read(rss(item))
    assert (event["text"], warnings) == (text, "")


def test_entries_do_not_multiply_the_authors_of_their_feed(read):
    (first, second), _ = read(atom("", "", head="<author><name>Kim</name></author>"))
    assert first["authors"] is second["authors"]
