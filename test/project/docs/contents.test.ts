// The table of contents is complete. The sidebar of the site is made from it.

import assert from "node:assert/strict";
import { test } from "vitest";
import { allFiles, read } from "../../tidy/repository-files.ts";

test("docs/README.md lists every page", () => {
  const listed = [...read("docs/README.md").matchAll(/^- \[.+?\]\((.+?)\)/gm)].map(
    ([, page]) => `docs/${page}`,
  );
  const pages = allFiles().filter((path) =>
    /^docs\/(?!contributing|design|measurements|README).*\.md$/.test(path),
  );

  const unlisted = pages.filter((page) => !listed.includes(page));
  assert.deepEqual(unlisted, []);
});
