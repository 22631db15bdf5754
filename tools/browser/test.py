#!/usr/bin/env python3
"""Plays `ostler demo` in Chromium as its tutorial tells it, in English and Japanese, and checks each outcome on the page.
Then tries the actions on a running Ostler.

usage: test.py OSTLER
"""

import sys
import time
from pathlib import Path

import live
import nodes
from page import Demo, accessible, chromium, served
from playwright.sync_api import expect

# What the page says at the decisive moments.
WORDS = {
    "en": {"empty": "empty", "ready_in": "ready in 3 ticks", "for_pods": "new node for pending pods", "joined": "node joined the cluster",
           "moved": "its pods fit on other nodes", "too_large": "does not fit any node pool", "impossible": "fits no node",
           "no_place": "fits on no other node", "advice": "request at most", "closed": "closed to new pods"},
    "ja": {"empty": "空", "ready_in": "あと 3 周期で起動", "for_pods": "Pending の Pod のためにノードを追加", "joined": "クラスタに参加",
           "moved": "載っている Pod も他へ移せる", "too_large": "増やさない", "impossible": "どのノードにも収まらない",
           "no_place": "行き先がない", "advice": "以下にする", "closed": "新しい Pod を避けている"},
}


def tutorial(demo, words):
    expect(demo.page.locator("#paused")).to_be_visible()
    """Four small pods fill the machine, the fifth waits for a new one, and machines go when their pods fit elsewhere."""
    demo.expect(ready=1, coming=0, waits=0)
    expect(demo.machine("node-1")).to_contain_text(words["empty"])
    demo.press("add small", 4)
    expect(demo.page.locator(".machine .pod")).to_have_count(4)
    demo.expect(ready=1, waits=0)
    demo.press("add small")
    demo.expect(ready=1, coming=0, waits=1)
    demo.step()
    demo.expect(ready=1, coming=1, waits=1)
    expect(demo.machine("node-2")).to_contain_text(words["ready_in"])
    expect(demo.log("launch_demand").first).to_contain_text(words["for_pods"])
    demo.press("step", 2)
    demo.expect(ready=1, coming=1, waits=1)
    demo.step()
    demo.expect(ready=2, coming=0, waits=0)
    expect(demo.log("node_joined").first).to_contain_text(words["joined"])
    demo.step()
    expect(demo.machine("node-2")).to_contain_text(words["no_place"])
    look_back(demo)
    demo.press("remove")
    demo.step_until("one machine is enough for four pods", ready=1, coming=0, waits=0)
    expect(demo.log("removed_underused").first).to_contain_text(words["moved"])
    expect(demo.page.locator(".machine .pod")).to_have_count(4)


def look_back(demo):
    """The slider has a position for each of the five steps so far."""
    expect(demo.page.locator("#time input")).to_have_attribute("max", "5")
    demo.page.fill("#time input", "2")
    demo.expect(ready=1, coming=1, waits=1)
    expect(demo.page.locator("#then")).to_contain_text("t=2")
    expect(demo.page.locator("#link")).to_be_hidden()
    demo.page.press("#then button", "Enter")
    demo.expect(ready=2, coming=0, waits=0)


def too_large(demo, words):
    """No machine is added for a pod that fits none, and while it waits none is removed."""
    demo.press("again")
    demo.expect(ready=1, waits=0)
    demo.press("add small", 5)
    demo.step_until("two machines", ready=2, waits=0)
    demo.press("add huge")
    demo.press("remove", 4)
    demo.step(8)
    demo.expect(ready=2, coming=0, waits=1)
    expect(demo.page.locator("#waiting")).to_contain_text(words["impossible"])
    expect(demo.log("infeasible").first).to_contain_text(words["too_large"])
    demo.page.locator('#waiting button[title*="huge"]').click()
    expect(demo.page.locator("#why .advice")).to_contain_text(words["advice"])
    demo.page.click('[data-key="step"]', trial=True)  # the panel does not cover it
    accessible(demo)
    demo.page.keyboard.press("Escape")
    demo.press("remove", 2)
    demo.step_until("the empty machine goes", ready=1, coming=0, waits=0)


def cluster(demo, words):
    """The first world is a table, in which nodes are closed and replaced, and a PodDisruptionBudget keeps others."""
    demo.enter("cluster")
    unseen = {words["closed"], "PodDisruptionBudget"}
    for _ in range(50):
        demo.step()
        table = demo.page.text_content("table.nodes")
        unseen = {text for text in unseen if text not in table}
        if not unseen and demo.log("launch_replacement").count():
            return
    raise AssertionError(f"not shown within 50 steps: {unseen or 'a replacement'}")


def layers(demo, _):
    """More load, more pods, more machines; and back."""
    demo.enter("layers")
    before = demo.number("ready")
    slide(demo, 1500)
    demo.step(25)
    demo.expect(coming=0, waits=0)
    assert demo.number("ready") >= before + 4 and figure(demo, "replicas") == figure(demo, "running"), demo.numbers()
    slide(demo, 50)
    demo.step_until("one machine is enough", limit=40, ready=1, coming=0, waits=0)


def placeholders(demo, _):
    """Who keeps room waits less, and pays more."""
    demo.enter("placeholders")
    demo.step(36)
    slide(demo, 6)
    demo.step(36)
    rows = demo.page.locator(".trials tbody tr").all_inner_texts()
    (_, wait, price), (_, shorter, dearer) = (row.split("\t") for row in rows)
    number = lambda text: float(text.split()[0])
    assert number(shorter) < number(wait) and number(dearer) > number(price), rows


def fragmentation(demo, _):
    """All the free room together would do, and the pod still needs a machine of its own."""
    demo.enter("fragmentation")
    demo.expect(ready=3, waits=0)
    demo.press("add medium")
    demo.expect(ready=3, waits=1)
    demo.step_until("a machine for it", ready=4, waits=0)


def sold_out(demo, _):
    """When the cheap pool is refused, the other one takes over at once."""
    demo.enter("sold-out")
    demo.press("add large", 3)
    demo.step()
    assert demo.log("launch_refused").count() > 0
    demo.step_until("machines of the other pool", ready=3, coming=0, waits=0)
    assert demo.page.locator(".pool", has_text="on-demand").locator(".machine").count() == 2
    refusals = demo.page.locator(".refusals button")
    refusals.press("Enter")
    count = int(refusals.inner_text().split()[-1])
    expect(demo.page.locator("#journal li")).to_have_count(count)
    expect(demo.log("launch_refused")).to_have_count(count)


def earlier_version(demo, _):
    """A picture that 784708c stored is still drawn, with its sentences in English."""
    demo.enter("tutorial")
    demo.press("step", 2)
    expect(demo.page.locator("#time input")).to_have_attribute("max", "2")
    demo.page.route("**/api/v1/history/*", lambda route: route.fulfill(path=Path(__file__).with_name("picture-784708c.json")))
    demo.page.fill("#time input", "0")
    expect(demo.page.locator("#waiting")).to_contain_text("not enough cpu")
    expect(demo.page.locator("#problems")).to_contain_text("Last planned launch")
    expect(demo.machine("node-2")).to_contain_text("pod ")


def slide(demo, value):
    with demo.shown():
        demo.page.evaluate("""value => { const dial = document.getElementById("dial"); dial.value = value;
            dial.dispatchEvent(new Event("input")); dial.dispatchEvent(new Event("change")); }""", value)


def figure(demo, name):
    return int(demo.page.text_content(f'[data-figure="{name}"] b'))


def main(ostler):
    with served([ostler, "demo", "--no-browser"]) as address, chromium() as browser:
        for language, words in WORDS.items():
            demo = Demo(browser, address, language)
            for play in (cluster, tutorial, too_large, layers, placeholders, fragmentation, sold_out, earlier_version):
                began = time.monotonic()
                if play is tutorial:
                    demo.enter("tutorial")
                play(demo, words)
                accessible(demo)
                assert not demo.errors, demo.errors
                print(f"{language} {play.__name__}: ok ({time.monotonic() - began:.1f} s)", flush=True)
            demo.page.close()
        for theme, size in (("dark", (1280, 900)), ("light", (375, 700)), ("dark", (375, 700))):
            demo = Demo(browser, address, "en", theme, size)
            demo.enter("tutorial")
            expect(demo.machine("node-1")).to_be_in_viewport()
            accessible(demo)
            assert not demo.errors, demo.errors
            print(f"{theme} theme, {size[0]} px wide: ok", flush=True)
            demo.page.close()
        live.play(browser, ostler)
        nodes.play(browser, ostler)


if __name__ == "__main__":
    main(sys.argv[1])
