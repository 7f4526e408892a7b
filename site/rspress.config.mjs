// Settings of the documentation site: `npm run docs`. The build fails on a dead link or anchor.

import { join } from "node:path";
import { copyPages, readSidebar } from "./pages.mjs";

const root = join(import.meta.dirname, "dist", "pages");
copyPages(root);

// biome-ignore lint/style/noDefaultExport: Rspress reads the default export.
export default {
  root,
  outDir: join(import.meta.dirname, "dist", "html"),
  title: "Tidegate",
  description:
    "A distributed rate limiter: a library for JavaScript, and a service for every language and proxy.",
  icon: new URL("icon.svg", import.meta.url),
  globalStyles: join(import.meta.dirname, "style.css"),
  // Links end in .html, so that any file server can serve the site.
  route: { cleanUrls: false },
  llms: false,
  // A sitemap needs a public address.
  sitemap: false,
  markdown: { shiki: { fallbackLanguage: "text" } },
  themeConfig: { sidebar: { "/": readSidebar() } },
};
