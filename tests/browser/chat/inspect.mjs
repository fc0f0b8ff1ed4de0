// Checks the layout and the accessibility of the current screen, and saves it in a thorough run.
import assert from "node:assert/strict";
import path from "node:path";
import axe from "axe-core";
import { DESKTOP, options, PHONE } from "./options.mjs";

/** Runs in the page. Describes the controls that overlap each other or leave the screen. */
function layoutFaults() {
  const controls = [
    ...(document.querySelector("dialog") ?? document).querySelectorAll("a, button, input, select, textarea"),
  ].filter((control) => control.checkVisibility());
  const boxes = controls.map((control) => {
    let { top, bottom } = control.getBoundingClientRect();
    for (let parent = control.parentElement; parent; parent = parent.parentElement) {
      if (getComputedStyle(parent).overflowY === "visible") continue;
      top = Math.max(top, parent.getBoundingClientRect().top);
      bottom = Math.min(bottom, parent.getBoundingClientRect().bottom);
    }
    const { left, right } = control.getBoundingClientRect();
    return { name: control.ariaLabel ?? control.textContent, top, bottom, left, right };
  });
  return boxes.flatMap((a, index) => {
    if (a.right > innerWidth) return [`${a.name} leaves the screen`];
    const others = boxes
      .slice(index + 1)
      .filter(
        (b) =>
          Math.min(a.right, b.right) - Math.max(a.left, b.left) > 1 &&
          Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > 1,
      );
    return others.map((b) => `${a.name} overlaps ${b.name}`);
  });
}

/** Runs in the page. */
async function accessibilityFaults() {
  const engine = /** @type {typeof axe} */ (Reflect.get(window, "axe"));
  const { violations } = await engine.run(document.querySelector("dialog") ?? document, {
    resultTypes: ["violations"],
    preload: false,
  });
  const serious = violations.filter(({ impact }) => impact === "serious" || impact === "critical");
  return serious.map(({ id, nodes }) => `${id}: ${nodes.map((node) => node.target).join(", ")}`);
}

/** @type {(user: import("../web-client.mjs").Visitor, name: string) => Promise<void>} */
export async function inspect({ page }, name) {
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe.source);
  for (const size of [PHONE, DESKTOP]) {
    await page.setViewport(size);
    for (const theme of options.thorough ? ["dark", "light"] : [size === PHONE ? "dark" : "light"]) {
      await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: theme }]);
      const faults = [...(await page.evaluate(layoutFaults)), ...(await page.evaluate(accessibilityFaults))];
      const variant = `${name}-${size.width}-${theme}`;
      if (options.thorough) await page.screenshot({ path: path.join(options.screenshots, `${variant}.png`) });
      assert.deepEqual(faults, [], `${variant}: ${faults.join("; ")}`);
    }
  }
}
