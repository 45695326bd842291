"""Takes the picture of the page for the manual: `make picture`.

SPDX-License-Identifier: Apache-2.0
"""

import tempfile
import time
from pathlib import Path

from harness.build_outputs import CHECKOUT
from scene import chromium, shop, web

with (
    tempfile.TemporaryDirectory() as directory,
    shop(Path(directory) / "data"),
    web("data", cwd=directory) as [address],
    chromium() as browser,
):
    time.sleep(40)
    page = browser.new_page(viewport={"width": 1280, "height": 400})
    page.goto(address)
    page.wait_for_selector(".problem")
    page.screenshot(path=CHECKOUT / "docs" / "web.png", full_page=True)
