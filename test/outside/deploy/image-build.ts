// Builds the image that the Dockerfile describes, without Docker: the command that makes its root directory runs here,
// and umoci packs that directory with the settings of the Dockerfile.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export const REPOSITORY = fileURLToPath(new URL("../../..", import.meta.url));

/** An image, unpacked to be run. */
export interface Image {
  readonly root: string;
  /** Size of the compressed layers. */
  readonly packedBytes: number;
  /** Entry point with its default arguments, user, variables and directory, as a runtime gets them. */
  readonly process: {
    readonly args: readonly string[];
    readonly user: { readonly uid: number; readonly gid: number };
    readonly env: readonly string[];
    readonly cwd: string;
  };
  readonly healthCheck: readonly string[];
}

const one = (text: string) => [text.replaceAll('"', "")];
const words = (text: string) => text.split(" ");
const array = (text: string): string[] => JSON.parse(text);

/** Options of `umoci config` for the instructions of the last stage. */
const SETTINGS: Readonly<Record<string, readonly [string, (text: string) => string[]]>> = {
  LABEL: ["label", one],
  ENV: ["env", one],
  WORKDIR: ["workingdir", one],
  VOLUME: ["volume", one],
  USER: ["user", one],
  EXPOSE: ["exposedports", words],
  STOPSIGNAL: ["stopsignal", one],
  ENTRYPOINT: ["entrypoint", array],
  CMD: ["cmd", array],
};

/** Builds the image in an empty directory. */
export function buildImage(directory: string): Image {
  const [build, last] = readStages();
  const command = build!.at(-1)!;
  assert.deepEqual(command, ["RUN", "deploy/rootfs.sh /image"]);
  assert.deepEqual(last!.shift(), ["COPY", "--from=build /image /"]);
  const health = last!.findIndex(([name]) => name === "HEALTHCHECK");
  const [[, healthText]] = last!.splice(health, 1) as [Instruction];
  const options = last!.flatMap(([name, text]) => {
    const [option, read] = SETTINGS[name]!;
    return read(text).flatMap((value) => [`--config.${option}`, value]);
  });

  const made = join(directory, "made");
  const layout = join(directory, "layout");
  const image = ["--image", `${layout}:tidegate`];
  const run = (file: string, ...args: string[]) => {
    execFileSync(file, args, { cwd: REPOSITORY, stdio: ["ignore", "ignore", "inherit"] });
  };
  run("bash", "-c", command[1].replace("/image", made));
  run("umoci", "init", "--layout", layout);
  run("umoci", "new", ...image);
  run("umoci", "insert", ...image, made, "/");
  run("umoci", "config", ...image, ...options);
  run("umoci", "unpack", ...image, join(directory, "bundle"));

  const blobs = join(layout, "blobs", "sha256");
  const sizes = readdirSync(blobs).map((name) => statSync(join(blobs, name)).size);
  const root = join(directory, "bundle", "rootfs");
  // Container runtimes make these.
  for (const name of ["proc", "dev"]) mkdirSync(join(root, name));
  return {
    root,
    packedBytes: sizes.reduce((sum, size) => sum + size),
    process: JSON.parse(readFileSync(join(directory, "bundle", "config.json"), "utf8")).process,
    healthCheck: array(healthText.replace(/^.*CMD /, "")),
  };
}

type Instruction = readonly [name: string, text: string];

/** Reads the instructions of the Dockerfile by stage, without FROM. */
function readStages(): Instruction[][] {
  const lines = readFileSync(join(REPOSITORY, "Dockerfile"), "utf8").split("\n");
  const stages: Instruction[][] = [];
  for (const line of lines.filter((text) => /^[^#]/.test(text))) {
    const [, name, text] = /^(\S+) (.+)$/.exec(line)!;
    if (name === "FROM") stages.push([]);
    else stages.at(-1)!.push([name!, text!]);
  }
  return stages;
}
