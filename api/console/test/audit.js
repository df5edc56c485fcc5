// Checks a view's accessibility and layout in both themes at three widths.

import assert from "node:assert/strict";
import { join } from "node:path";
import axe from "axe-core";

/** Each theme gets a full check at one width, because axe takes most of the test's time. */
const CHECKED = { light: 1280, dark: 360 };

/**
 * With $CONSOLE_SCREENSHOTS, it also saves every variant to that directory.
 * @param {import("playwright-core").Page} page
 * @param {string} name
 */
export async function audit(page, name) {
  const directory = process.env.CONSOLE_SCREENSHOTS;
  if (!(await page.evaluate("'axe' in window"))) await page.evaluate(axe.source);
  for (const colorScheme of /** @type {const} */ (["dark", "light"])) {
    await page.emulateMedia({ colorScheme });
    for (const width of directory ? [2560, 360, 1280] : [CHECKED[colorScheme]]) {
      const variant = `${name}-${width}-${colorScheme}`;
      await page.setViewportSize({ width, height: width > 2000 ? 1300 : 800 });
      await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve))));
      if (directory) await page.screenshot({ path: join(directory, `${variant}.png`), fullPage: true });
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), width, `${variant} scrolls sideways`);
      const clipped = await page
        .locator("section")
        .evaluateAll((all) => all.filter((box) => box.scrollWidth > box.clientWidth + 1).map((box) => box.ariaLabel));
      assert.deepEqual(clipped, [], `${variant} cuts off content`);
      assert.equal(await page.locator('td[data-label="false"]').count(), 0, `${variant} labels a cell "false"`);
      if (width !== CHECKED[colorScheme]) continue;
      /** @type {axe.AxeResults} */
      const { violations } = await page.evaluate("axe.run({ resultTypes: ['violations'], preload: false })");
      const found = violations.flatMap(({ id, nodes }) =>
        nodes.map(({ html, failureSummary }) => `${id}: ${html}: ${failureSummary}`),
      );
      assert.deepEqual(found, [], variant);
    }
  }
}
