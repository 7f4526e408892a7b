// Runs in the browser, and fills the search panel of Rspress: the best section of each page, best page first.

import MiniSearch from "minisearch";
import { OPTIONS, termOf, WORD } from "./terms.mjs";

const PAGES = 8;
const EXCERPT = 130;
/** A generated page comes first only if no written page fits nearly as well, as for the name of an option. */
const WEIGHT_OF_GENERATED = 0.3;
/** The index of the API and a folder for each package. The other pages in /reference/ are written by hand. */
const GENERATED = /^\/reference\/(index|tidegate)/;

let loading;

function load() {
  loading ??= import(/* webpackPrefetch: true */ "../dist/search-index.json").then(
    ({ default: { index, sections } }) => ({ index: MiniSearch.loadJS(index, OPTIONS), sections }),
    (error) => {
      loading = undefined;
      throw error;
    },
  );
  return loading;
}

// The browser downloads the index when it is idle. This reads it while the user types the first word.
// If that fails, the search tries again, and shows the error.
globalThis.document?.addEventListener("focusin", ({ target }) => {
  if (target.matches(".rp-search-panel__input")) load().catch(() => {});
});

export async function onSearch(query, [shown]) {
  const { index, sections } = await load();
  // Every page is about rate limits.
  const hits = index.search(query.replace(/\brate limit\w*/i, "").trim() || query, {
    boost: { title: 1.5, heading: 2 },
    // An unknown word may be unfinished, and a long one may be short for another, as "postgres" is.
    prefix: (term) => term.length > 5 || index.search(term).length === 0,
    weights: { prefix: 0.8, fuzzy: 0.3 },
    fuzzy: (term) => term.length > 5 && 1,
    boostDocument: (id) => (GENERATED.test(sections[id].page) ? WEIGHT_OF_GENERATED : 1),
  });
  const byPage = new Map();
  for (const hit of hits) {
    const { page } = sections[hit.id];
    if (!byPage.has(page)) byPage.set(page, hit);
  }
  shown.result = [...byPage.values()]
    .slice(0, PAGES)
    .map(({ id, terms }) => suggestionOf(sections[id], terms));
}

function suggestionOf({ title, heading, page, anchor, text }, terms) {
  const matchesIn = (part) =>
    [...part.matchAll(WORD)].filter(([word]) => terms.includes(termOf(word)));
  const first = matchesIn(text)[0]?.index ?? 0;
  const start = first < EXCERPT / 2 ? 0 : text.indexOf(" ", first - EXCERPT / 3) + 1;
  const end = `${text} `.lastIndexOf(" ", start + EXCERPT);
  const statement = `${start > 0 ? "… " : ""}${text.slice(start, end)}${end < text.length ? " …" : ""}`;
  return {
    type: "content",
    title: anchor === "" ? title : `${title} › ${heading}`,
    link: page + anchor,
    statement,
    highlightInfoList: matchesIn(statement).map(({ 0: word, index }) => ({
      start: index,
      length: word.length,
    })),
  };
}
