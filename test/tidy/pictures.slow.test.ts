// docs/algorithms.md shows a picture of each algorithm. generated-files.test.ts checks that they are up to date.

import assert from "node:assert/strict";
import { test } from "vitest";
import { algorithmPictures } from "../../docs/pictures/generator/algorithm-pictures.ts";
import { allFiles, read } from "./repository-files.ts";

const FOLDER = "docs/pictures/algorithms/";
const drawn = await algorithmPictures();

test("there is exactly one picture of each algorithm", () => {
  const files = allFiles().filter((path) => path.startsWith(FOLDER));
  assert.deepEqual(files.map((path) => path.slice(FOLDER.length)).sort(), [...drawn.keys()].sort());
});

for (const [file, svg] of drawn) {
  test(`${file} is shown in docs/algorithms.md, with a text alternative`, () => {
    assert.match(
      read("docs/algorithms.md"),
      new RegExp(`!\\[[^\\]]{40,}\\]\\(pictures/algorithms/${file}\\)`),
    );
    assert.match(svg, /<title id="title">[^<]+<\/title>\n<desc id="desc">[^<]+<\/desc>/);
  });
}

test("drawing is deterministic", { tags: "release" }, async () => {
  assert.deepEqual(await algorithmPictures(), drawn);
});
