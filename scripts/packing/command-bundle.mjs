// Plugins for the bundle of the `tidegate` command, which has the code of its dependencies.

import { readdirSync, readFileSync } from "node:fs";
import { posix, relative, resolve, sep } from "node:path";
import { pathToFileURL } from "node:url";

const DIST = "<dist>";

/** The builds of the command and of the embedded service run at the same time, and share this promise. */
let bundledDashboard;

/**
 * The service finds its files relative to its modules. So `import.meta.url` of a module stays the address that it would
 * have in dist/ without a bundle, whichever chunk has its code.
 */
export const keepPlaces = {
  name: "keep-places",
  transform(code, id) {
    const path = relative(resolve("src"), id).replaceAll(sep, "/");
    if (path.startsWith("..") || !code.includes("import.meta.url")) return undefined;
    return code
      .replaceAll('.ts", import.meta.url', '.js", import.meta.url')
      .replaceAll("import.meta.url", `new URL("${DIST}/${path}", import.meta.url)`);
  },
  renderChunk(code, { fileName }) {
    return code.replaceAll(DIST, posix.relative(posix.dirname(fileName), ".") || ".");
  },
};

/** An import of a module of Node also loads its lazy parts, such as Web Crypto. `getBuiltinModule` does not. */
export const getBuiltins = {
  name: "get-builtins",
  renderChunk(code) {
    return code.replace(
      /^import (?:(\w[\w$]*),? )?(\{.*\} )?from ("node:.*");$/gm,
      (_, all, names, id) =>
        [all, names?.replaceAll(" as ", ": ")]
          .filter(Boolean)
          .map((target) => `const ${target.trim()} = globalThis.process.getBuiltinModule(${id});`)
          .join(" "),
    );
  },
};

/** Replaces the module that bundles the dashboard's page with its result, so that users need no bundler. */
export const inlineDashboard = {
  name: "inline-dashboard",
  async load(id) {
    if (!id.endsWith("dashboard-bundle.ts")) return undefined;
    bundledDashboard ??= import(pathToFileURL(id).href).then((module) => module.bundleDashboard());
    return `export const bundleDashboard = async () => (${JSON.stringify(await bundledDashboard)});`;
  },
};

/** Copies the scenarios and their JSON Schema to dist/, and points the bundled simulator to that folder. */
export const shipScenarios = {
  name: "ship-scenarios",
  transform(code, id) {
    if (!id.endsWith("shipped-scenarios.ts")) return undefined;
    return code
      .replace('"tidegate-simulator/package.json"', '"tidegate-server/package.json"')
      .replace('"../scenarios"', '"../dist/scenarios"');
  },
  generateBundle() {
    const scenarios = readdirSync("../simulator/scenarios")
      .filter((name) => name.endsWith(".yaml"))
      .map((name) => `scenarios/${name}`);
    for (const fileName of [...scenarios, "scenario.schema.json"])
      this.emitFile({ type: "asset", fileName, source: readFileSync(`../simulator/${fileName}`) });
  },
};
