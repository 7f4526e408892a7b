// Rewrites a page of the repository for another place: the documentation site, or a package.

import { posix } from "node:path";

const CODE_BLOCK = /^(?<fence> *```\w*)(?<flags>[^\n]*)(?<code>\n.*?^ *```$)/ms;
const RELATIVE_LINK = /\[(?<text>[^[\]]*)\]\((?![a-z]+:)(?<link>[^)#\s]+)(?<anchor>#[^)]*)?\)/;
/** One pattern for both, so that no link is found inside a code block. */
const CODE_OR_LINK = new RegExp(`${CODE_BLOCK.source}|${RELATIVE_LINK.source}`, "gms");

/**
 * Replaces each link to a file by the result of `replace({ text, path, anchor })`. Both paths start at the root of the
 * repository. Of the flags of a code block, only the file name stays, as its title.
 */
export function replaceLinks(page, markdown, replace) {
  return markdown.replace(CODE_OR_LINK, (...match) => {
    const { fence, flags, code, text, link, anchor = "" } = match.at(-1);
    if (fence !== undefined) {
      const title = / file=(\S+)/.exec(flags)?.[1] ?? / (output)/.exec(flags)?.[1];
      return `${fence}${title === undefined ? "" : ` title="${title}"`}${code}`;
    }
    const path = posix.join(posix.dirname(page), link).replace(/\/$/, "");
    return replace({ text, path, anchor });
  });
}
