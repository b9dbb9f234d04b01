// `watch.js TASKS OPTION…` opens the view of a node, prints a line, follows the next job of TASKS tasks
// to its receipt, and prints what that has cost.

import { readFileSync } from "node:fs";
import { start } from "./browser.js";

const [tasks, ...options] = process.argv.slice(2);
const { serve, open, stop } = await start();
try {
  const server = await serve(...options);
  const usedSeconds = () =>
    Number(readFileSync(`/proc/${server.pid}/schedstat`, "utf8").split(" ")[0]) / 1e9;
  const before = () => {
    const note = () =>
      document.querySelector("svg.network") && (window.shown ??= performance.now());
    new MutationObserver(note).observe(document, { childList: true, subtree: true });
  };
  // The first page of a browser waits for processes that a browser in use has.
  await (await open(await server.link())).page.context().close();
  const { page } = await open(await server.link(), { before });
  await page.locator("svg.network").waitFor();
  const [first_paint_ms, first_content_ms] = await page.evaluate(() => [
    performance.getEntriesByName("first-contentful-paint")[0].startTime,
    window.shown,
  ]);
  const known = await page
    .locator("td a[href^='/jobs/']")
    .evaluateAll((links) => links.map((link) => `:not([href='${link.pathname}'])`).join(""));

  const session = await page.context().newCDPSession(page);
  const events = [];
  session.on("Tracing.dataCollected", ({ value }) =>
    events.push(
      ...value.filter((event) => event.name === "RunTask" || event.name === "thread_name"),
    ),
  );
  await session.send("Tracing.start", {
    traceConfig: { includedCategories: ["disabled-by-default-devtools.timeline"] },
  });
  const began = usedSeconds();
  console.log("ready");
  await page
    .getByRole("row")
    .filter({ hasText: `of ${Number(tasks).toLocaleString("en")}` })
    .locator(`a${known}`)
    .click();
  await page.getByText(`${Number(tasks).toLocaleString("en")} final`).waitFor();
  await page.getByRole("button", { name: "Verify in this page" }).waitFor();
  const server_seconds = usedSeconds() - began;
  await Promise.all([
    new Promise((resolve) => session.once("Tracing.tracingComplete", resolve)),
    session.send("Tracing.end"),
  ]);

  // The nodes keep all cores busy, so the time that a task of the page has run counts, not the time that has passed.
  const pageThreads = new Set(
    events
      .filter((event) => event.args?.name === "CrRendererMain")
      .map((event) => `${event.pid} ${event.tid}`),
  );
  const durations = events
    .filter((event) => event.tdur && pageThreads.has(`${event.pid} ${event.tid}`))
    .map((event) => event.tdur / 1000);
  if (durations.length === 0) throw new Error("the trace has no task of the page");
  console.log(
    JSON.stringify({
      first_paint_ms,
      first_content_ms,
      server_seconds,
      longest_task_ms: durations.reduce((a, b) => Math.max(a, b)),
    }),
  );
} finally {
  await stop();
}
