// Bundles the dashboard's page with esbuild, in memory, so that no built file can be out of date.
//
// Only a service that runs from its sources executes this code. The build replaces the module with its result (see
// inlineDashboard in scripts/packing/command-bundle.mjs), so the published service needs no bundler.

import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build, type Metafile, stop } from "esbuild";

const SOURCES = fileURLToPath(new URL("../../../dashboard", import.meta.url));

/** Matches the folder of an installed package at the start of a file's path. */
const PACKAGE_FOLDER = /^.*node_modules\/(@[^/]+\/)?[^/]+/;

/** Returns the page's script and its style sheet. Rejects with the file and the line of a syntax error. */
export async function bundleDashboard(): Promise<{ script: string; styles: string }> {
  try {
    const { outputFiles, metafile } = await build({
      absWorkingDir: SOURCES,
      entryPoints: ["main.tsx", "main.css"],
      conditions: ["@tidegate/source"],
      bundle: true,
      format: "esm",
      target: "es2024",
      minify: true,
      metafile: true,
      logLevel: "silent",
      // Nothing is written, but esbuild needs a folder to name several outputs.
      outdir: "bundle",
      write: false,
    });
    const textOf = (name: string) => outputFiles.find(({ path }) => path.endsWith(name))!.text;

    return {
      script: textOf("main.js") + (await readLicences(metafile)),
      styles: textOf("main.css"),
    };
  } finally {
    // Otherwise the process of esbuild would live as long as the service.
    await stop();
  }
}

/** Returns a comment with the licence of each bundled package, because the licence must accompany every copy. */
async function readLicences({ inputs }: Metafile): Promise<string> {
  const folders = new Set(
    Object.keys(inputs).flatMap((path) => PACKAGE_FOLDER.exec(path)?.[0] ?? []),
  );

  let comments = "";
  for (const folder of folders) {
    const name = folder.split("node_modules/").at(-1);
    const licence = await readFile(join(SOURCES, folder, "LICENSE"), "utf8");
    comments += `\n/*! Licence of ${name}\n\n${licence.trim()}\n*/\n`;
  }
  return comments;
}
