// Checks without a browser that an installation has all files of the dashboard.

import assert from "node:assert/strict";

/** Requests the document and the files that it names. The script must have the licences of its libraries. */
export async function assertServesDashboard(adminPort: number): Promise<void> {
  const read = async (path: string) => {
    const response = await fetch(`http://127.0.0.1:${adminPort}/${path}`);
    assert.equal(response.status, 200, `/${path}`);
    return response.text();
  };

  const paths = (await read("")).match(/dashboard\/[^"]+/g) ?? [];
  assert.deepEqual(paths, ["dashboard/icon.svg", "dashboard/main.css", "dashboard/main.js"]);

  const [icon, styles, script] = await Promise.all(paths.map(read));
  assert.ok(icon!.startsWith("<svg"));
  for (const selector of [".uplot", ".page-head", ".badge"]) {
    assert.ok(styles!.includes(selector), selector);
  }
  for (const text of ["Download as YAML", "Licence of preact", "Licence of uplot"]) {
    assert.ok(script!.includes(text), text);
  }
}
