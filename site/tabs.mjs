// Runs in the browser, and opens the tab whose heading the address names. style.css draws the headings as tabs.

import { useLocation } from "@rspress/core/runtime";
import { createElement, useEffect, useState } from "react";

// biome-ignore lint/style/noDefaultExport: Rspress reads the default export.
export default function OpenTab() {
  const { hash } = useLocation();
  const [id, setId] = useState("");
  useEffect(() => {
    // A link to another heading of the page leaves the tab open.
    const isOutside = document.getElementById(hash.slice(1))?.closest(".tabs") === null;
    if (/^#[\w-]+$/.test(hash) && !isOutside) setId(hash.slice(1));
  }, [hash]);
  const tab = `.tabs > [id="${id}"]`;
  const rules = `
    html .rp-doc .tabs:has(> [id="${id}"]) > .tab { display: none }
    html .rp-doc .tabs:has(> [id="${id}"]) > h2 { border-color: transparent }
    html .rp-doc ${tab} + .tab { display: block !important }
    html .rp-doc ${tab} { border-color: var(--rp-c-brand) !important }`;
  return createElement("style", { dangerouslySetInnerHTML: { __html: rules } });
}
