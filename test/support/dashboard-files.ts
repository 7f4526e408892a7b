// Checks without a browser that an installation has all files of the dashboard.

import assert from "node:assert/strict";

/** Requests the document, the files that it names, and their imports. */
export async function assertServesDashboard(adminPort: number): Promise<void> {
  const urls = new Set([`http://127.0.0.1:${adminPort}/`]);
  for (const url of urls) {
    const response = await fetch(url);
    assert.equal(response.status, 200, url);
    const text = await response.text();
    const names = url.endsWith("/") ? /(dashboard\/[^"]+)"/g : /from "(\.\/[^"]+)"/g;
    for (const [, name] of text.matchAll(names)) urls.add(new URL(name!, url).href);
  }
  for (const name of ["chart.js", "uplot.css", "hooks.js"]) {
    assert.ok(
      [...urls].some((url) => url.endsWith(name)),
      name,
    );
  }
}
