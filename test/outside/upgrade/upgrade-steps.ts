// The examples of the first release that no longer work as they stand. Each needs an upgrade step in the changelog.
// examples.test.ts takes these steps as a user would, and the examples must then work again.

export interface UpgradeStep {
  /** Words of the step in CHANGELOG.md. Line breaks do not matter. */
  readonly changelog: string;
  /** A file of the first release, such as "docs/recipes/plans.md". */
  readonly file: string;
  /** Each occurrence of this text in the file is replaced. */
  readonly before: string;
  readonly after: string;
}

export const UPGRADE_STEPS: readonly UpgradeStep[] = [
  {
    changelog: "Remove `localFallback`",
    file: "docs/client.md",
    before: ", localFallback }",
    after: " }",
  },
  {
    changelog: "Remove `localFallback`",
    file: "test/outside/frameworks/watch-application.ts",
    before: ", localFallback }",
    after: " }",
  },
  {
    changelog: "Remove `localFallback`",
    file: "test/outside/frameworks/watch-application.ts",
    before: "    localFallback,\n",
    after: "",
  },
  {
    changelog: "Open the link that the banner or `tidegate token show` prints",
    file: "test/outside/dashboard/dashboard-browser.ts",
    before: "  await page.goto(",
    after: `  const { readFileSync } = await import("node:fs");
  const token = readFileSync(process.env.XDG_STATE_HOME + "/tidegate/admin-token", "utf8").trim();
  await page.goto(base + "#token=" + token, { waitUntil: "commit" });
  await see(page, "Signed in as local");
  await page.goto(`,
  },
];
