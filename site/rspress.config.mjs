// Settings of the documentation site: `npm run docs`. The build fails on a dead link or anchor.

import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { copyPages, readLlmsText, readSidebar } from "./pages.mjs";
import { writeReference } from "./reference.mjs";
import { writeIndexPlugin } from "./search/write-index.mjs";

const root = join(import.meta.dirname, "dist", "pages");
rmSync(root, { recursive: true, force: true });
const reference = await writeReference(root);
copyPages(root, reference, process.env);
cpSync(new URL("icon.svg", import.meta.url), join(root, "public", "icon.svg"));
const manifest = new URL("../packages/tidegate/package.json", import.meta.url);
const { version } = JSON.parse(readFileSync(manifest, "utf8"));
const sidebar = readSidebar();
const outDir = join(import.meta.dirname, "dist", "html");
const description =
  "A distributed rate limiter: a library for JavaScript, and a service for every language and proxy.";

const llmsPlugin = {
  name: "llms-text",
  afterBuild() {
    cpSync(root, outDir, { recursive: true, filter: (path) => path !== join(root, "public") });
    writeFileSync(join(outDir, "llms.txt"), readLlmsText(description));
  },
};

// biome-ignore lint/style/noDefaultExport: Rspress reads the default export.
export default {
  root,
  outDir,
  title: "Tidegate",
  description,
  icon: new URL("icon.svg", import.meta.url),
  logo: "/icon.svg",
  logoText: "Tidegate",
  globalStyles: join(import.meta.dirname, "style.css"),
  globalUIComponents: [join(import.meta.dirname, "tabs.mjs")],
  plugins: [writeIndexPlugin(), llmsPlugin],
  search: { searchHooks: join(import.meta.dirname, "search", "hooks.mjs") },
  // Links end in .html, so that any file server can serve the site.
  route: { cleanUrls: false },
  // The pages are Markdown already, so llmsPlugin only copies them.
  llms: false,
  // A sitemap needs a public address.
  sitemap: false,
  markdown: { shiki: { fallbackLanguage: "text" } },
  themeConfig: {
    nav: [
      { text: "Documentation", link: "/contents" },
      { text: "Reference", link: "/reference/", activeMatch: "^/reference/" },
      { text: `Version ${version}`, link: "/repository/changelog" },
    ],
    sidebar: {
      "/": sidebar,
      // The pages of docs/reference share this folder with the generated ones.
      "/reference/": [sidebar.find(({ text }) => text === "Reference"), ...reference.sidebar],
    },
  },
};
