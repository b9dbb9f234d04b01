// The view of a simulated network.

import assert from "node:assert/strict";
import { after, before } from "node:test";
import { inspect, start, test } from "./browser.js";

let world, page, complaints;

const sees = (text) =>
  page
    .getByText(text, { exact: typeof text === "string" })
    .first()
    .waitFor();
const click = (name) => page.getByRole("button", { name, exact: true }).click();

before(async () => {
  world = await start();
  const server = await world.serve("--simulate", "--nodes", "50", "--liars", "3");
  ({ page, complaints } = await world.open(await server.link()));
});

after(async () => {
  await world.stop();
  assert.deepEqual(complaints, []);
});

test("a node that is killed or cut off goes offline, and comes back", async () => {
  await sees("50 of 50");
  for (const [harm, mend] of [
    ["Kill", "Restart"],
    ["Cut its links", "Restore its links"],
  ]) {
    await page.getByRole("link", { name: /^owner 49 \S+: / }).press("Enter");
    await click(harm);
    await sees("49 of 50");
    await click(mend);
    await sees("50 of 50");
  }
});

test("those events keep their times in a new tab", async () => {
  const other = await page.context().newPage();
  await other.goto(new URL("/?events=all", page.url()).href);
  const hasText = /\d:\d\d.* owner 49 node \S+ became unreachable/;
  await other.getByRole("listitem").filter({ hasText }).nth(1).waitFor();
  await other.close();
});

test("a node that is told to lie is marked, and 'polity top' shows the same network", async () => {
  await click("Let it lie");
  await page.locator(".network .secret").first().waitFor();
  await click("Make it honest");
  await page.getByRole("button", { name: "Let it lie" }).waitFor();
  const top = JSON.parse(
    world.polity("top", "--simulate", "--nodes", "12", "--once", "--json").stdout,
  );
  assert.equal(top.nodes.length, 12);
});

test("the page says when too few validators are left", async () => {
  const changeThree = async (label) => {
    for (const owner of [1, 2, 3]) {
      await page.getByRole("link", { name: new RegExp(`^owner ${owner} \\S+: `) }).press("Enter");
      await page.locator(".controls").getByText(`owner ${owner}`, { exact: true }).waitFor();
      await click(label);
    }
  };
  await changeThree("Kill");
  await sees(/^A new block needs 5 of 7 validators, and this node reaches 4/);
  await changeThree("Restart");
  await sees("50 of 50");
});

test("a liar is caught, and the receipt of its job names it", async () => {
  const caught = page.getByRole("listitem").filter({ hasText: "Caught:" }).last();
  // The list moves on, so both must come from one look at it.
  const [liar, jobUrl] = await caught.evaluate((item) => [
    item.querySelector("bdi").innerText,
    [...item.querySelectorAll("a")].find((link) => link.innerText.startsWith("task")).href,
  ]);
  await page.getByRole("link", { name: new RegExp(`^${liar} \\S+: .*barred`) }).waitFor();
  await inspect(page, "simulation");
  await page.getByRole("link", { name: "Disputes" }).click();
  await sees("signed a wrong result");
  await inspect(page, "simulated-disputes");
  await page.goto(new URL(jobUrl, page.url()).href);
  await sees("Caught lying");
  await click("Verify in this page");
  await sees(/^(AGREED|WITNESSED) by/);
  await page.getByText("The whole report").click();
  assert.ok((await page.locator(".checks").innerText()).includes(liar));
  await inspect(page, "simulated-job");
});

test("a liar's level has its evidence, and an owner can be graded, blocked and unblocked", async () => {
  const openList = () => page.getByRole("link", { name: "Trust", exact: true }).click();
  const openOwner = (hasText) =>
    page.getByRole("row").filter({ hasText }).last().getByRole("link").first().click();
  await openList();
  await openOwner(/strike \d/);
  await sees("Changes of level");
  await sees(/strike 1: signed a wrong result/);
  await inspect(page, "simulated-trust");
  await openList();
  await openOwner(/normal.*1\.0 of 3/);
  await click("Trust fully");
  await sees("3.0 of 3, your own opinion");
  await click("Block for a week");
  await sees(/you blocked it, until/);
  await click("Unblock");
  await page.getByRole("button", { name: "Block for a week" }).waitFor();
});
