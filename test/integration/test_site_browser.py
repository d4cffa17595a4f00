#!/usr/bin/env python3
"""The site of hack/build-site in Chromium, which can resolve no host. Screenshots go to build/site/screenshots."""
import functools
import http.server
import json
import pathlib
import shutil
import sys
import threading
import urllib.parse

from selenium import webdriver
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.support.wait import WebDriverWait

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from case_runner import Results, choose

REPO = pathlib.Path(__file__).resolve().parents[2]
SITE, SCREENSHOTS = REPO / "build/site/html", REPO / "build/site/screenshots"
SCREENS = {"desktop": (1440, 900), "phone": (390, 844)}
SEARCHES = {"disk full": "docs/reference/capacity.html", "dead host": "docs/reference/failures.html", "ssh": "docs/reference/client.html",
            "resize": "docs/reference/sets.html"}
RESULTS = """return [...document.querySelectorAll("body > *")].flatMap(
    element => [...element.shadowRoot?.querySelectorAll("a[role=option]") ?? []]).map(link => link.href)"""


class Handler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


class Browser:
    def __init__(self, served):
        options = webdriver.ChromeOptions()
        # As root, Chromium starts only without its sandbox.
        for flag in ("--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-proxy-server",
                     "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"):
            options.add_argument(flag)
        options.set_capability("goog:loggingPrefs", {"performance": "ALL", "browser": "ALL"})
        self.driver = webdriver.Chrome(service=Service(shutil.which("chromedriver")), options=options)
        self.served = served

    def open(self, page, screen="desktop", base=None):
        width, height = SCREENS[screen]
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride",
                                    {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": screen == "phone"})
        self.driver.get(f"{base or self.served}/{page}")

    def evaluate(self, expression):
        return self.driver.execute_script(f"return {expression}")

    def wait(self, what, condition):
        return WebDriverWait(self.driver, 60).until(lambda _: condition(), what)

    def search(self, query, base):
        """Returns the pages of the first three results."""
        self.open("docs/concepts.html", base=base)
        self.driver.find_element("css selector", ".md-search__button").click()
        self.wait("the search box", lambda: self.evaluate("document.activeElement.shadowRoot?.activeElement?.name") == "search")
        # The query is pasted, because typing it would first show the results for a part of it.
        self.driver.execute_cdp_cmd("Input.insertText", {"text": query})
        links = self.wait(f"results for {query}", lambda: self.driver.execute_script(RESULTS))
        prefix = urllib.parse.urlsplit(base).path + "/"
        return [urllib.parse.urlsplit(link).path.removeprefix(prefix) for link in links[:3]]

    def expect_quiet(self):
        """Since the last call, no page has reported an error or asked another host."""
        events = [json.loads(entry["message"])["message"] for entry in self.driver.get_log("performance")]
        urls = [event["params"]["request"]["url"] for event in events if event["method"] == "Network.requestWillBeSent"]
        assert urls, "no request was recorded"
        foreign = [url for url in urls if url.startswith("http") and not url.startswith(self.served)]
        errors = [entry["message"] for entry in self.driver.get_log("browser") if entry["level"] == "SEVERE"]
        assert not foreign and not errors, (foreign, errors)


def pages_fit_a_desktop_and_a_phone(browser):
    SCREENSHOTS.mkdir(exist_ok=True)
    for screen, (width, _) in SCREENS.items():
        for name, page in (("first", "index.html"), ("recipe", "docs/recipes.html"), ("api", "docs/reference/api.html")):
            browser.open(page, screen)
            browser.driver.save_screenshot(str(SCREENSHOTS / f"{name}-{screen}.png"))
            browser.evaluate("scrollTo(0, innerHeight)")
            browser.driver.save_screenshot(str(SCREENSHOTS / f"{name}-{screen}-scrolled.png"))
            assert browser.evaluate("document.documentElement.scrollWidth") <= width, f"{page} is wider than a {screen}"
    browser.expect_quiet()


def searches_find_their_pages(browser):
    for base in (browser.served, SITE.as_uri()):
        found = {query: browser.search(query, base) for query in SEARCHES}
        assert all(page in found[query] for query, page in SEARCHES.items()), f"at {base}: {found}"
    browser.expect_quiet()


def diagrams_are_drawn(browser):
    counts = {page: page.read_text().count('class="mermaid"') for page in SITE.rglob("*.html")}
    assert counts[SITE / "index.html"], "the first page has no diagram"
    drawn = "[...document.querySelectorAll('div.mermaid')].filter(diagram => diagram.offsetHeight > 40).length"
    for page, count in counts.items():
        if count:
            browser.open(page.relative_to(SITE))
            browser.wait(f"the diagrams of {page}", lambda count=count: browser.evaluate(drawn) == count)
    browser.expect_quiet()


def a_link_shows_a_source_file(browser):
    browser.open("CONTRIBUTING.html")
    browser.driver.get(browser.driver.find_element("link text", "meta/keys.h").get_attribute("href"))
    shown = browser.evaluate("document.querySelector('article pre').textContent")
    assert shown.strip() == (REPO / "libcocoon-common/meta/keys.h").read_text().strip(), shown[:200]


def main():
    cases = choose([pages_fit_a_desktop_and_a_phone, searches_find_their_pages, diagrams_are_drawn,
                    a_link_shows_a_source_file])
    results = Results()
    # The site is served below a path, as on GitHub Pages.
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Handler, directory=SITE.parent)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        browser = Browser(f"http://127.0.0.1:{server.server_port}/{SITE.name}")
        try:
            for case in cases:
                results.run(case, browser)
        finally:
            browser.driver.quit()
            server.shutdown()
    return results.finish()


if __name__ == "__main__":
    sys.exit(main())
