// Builds the index of the search with the site. Rspress would build its own in the browser, which takes seconds, and it
// finds only exact phrases.

import { writeFileSync } from "node:fs";
import MiniSearch from "minisearch";
import { OPTIONS } from "./terms.mjs";

export function writeIndexPlugin() {
  return {
    name: "search-index",
    modifySearchIndexData(pages) {
      const sections = pages
        .filter((page) => page.frontmatter.search !== false)
        .flatMap(sectionsOf);
      const index = new MiniSearch(OPTIONS);
      index.addAll(sections.map((section, id) => ({ id, ...section })));
      const file = new URL("../dist/search-index.json", import.meta.url);
      writeFileSync(file, JSON.stringify({ index, sections }));
      for (const page of pages) page.frontmatter.search = false;
    },
  };
}

/** The text before the first heading is a section too, with the title as its heading. */
function sectionsOf({ title, routePath, toc, content }) {
  const headings = [{ text: title, charIndex: 0 }, ...toc.filter((one) => one.charIndex >= 0)];
  return headings.map(({ id, text, charIndex }, index) => ({
    title,
    heading: text,
    page: `${routePath.replace(/\/$/, "/index")}.html`,
    anchor: id === undefined ? "" : `#${id}`,
    text: content
      .slice(charIndex + (id === undefined ? 0 : text.length), headings[index + 1]?.charIndex)
      .replace(/\s+/g, " ")
      .trim(),
  }));
}
