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

const asText = (text: string) => [text.replaceAll('"', "")];
const asWords = (text: string) => text.split(" ");
const asJsonArray = (text: string): string[] => JSON.parse(text);

/** For each instruction of the last stage: the option of `umoci config`, and how to read its values. */
const SETTINGS: Readonly<Record<string, { option: string; read: (text: string) => string[] }>> = {
  LABEL: { option: "label", read: asText },
  ENV: { option: "env", read: asText },
  WORKDIR: { option: "workingdir", read: asText },
  VOLUME: { option: "volume", read: asText },
  USER: { option: "user", read: asText },
  EXPOSE: { option: "exposedports", read: asWords },
  STOPSIGNAL: { option: "stopsignal", read: asText },
  ENTRYPOINT: { option: "entrypoint", read: asJsonArray },
  CMD: { option: "cmd", read: asJsonArray },
};

/** Builds the image in an empty directory. */
export function buildImage(directory: string): Image {
  const { rootCommand, options, healthCheck } = readDockerfile();

  const builtRoot = join(directory, "made");
  const layout = join(directory, "layout");
  const imageOption = ["--image", `${layout}:tidegate`];
  const execute = (file: string, ...args: string[]) => {
    execFileSync(file, args, { cwd: REPOSITORY, stdio: ["ignore", "ignore", "inherit"] });
  };

  // Make the root directory, pack it as the only layer, and unpack the image as a runtime would.
  execute("bash", "-c", rootCommand.replace("/image", builtRoot));
  execute("umoci", "init", "--layout", layout);
  execute("umoci", "new", ...imageOption);
  execute("umoci", "insert", ...imageOption, builtRoot, "/");
  execute("umoci", "config", ...imageOption, ...options);
  execute("umoci", "unpack", ...imageOption, join(directory, "bundle"));

  const blobs = join(layout, "blobs", "sha256");
  const sizes = readdirSync(blobs).map((name) => statSync(join(blobs, name)).size);
  const root = join(directory, "bundle", "rootfs");
  // Container runtimes make these.
  for (const name of ["proc", "dev"]) mkdirSync(join(root, name));

  return {
    root,
    packedBytes: sizes.reduce((sum, size) => sum + size),
    process: JSON.parse(readFileSync(join(directory, "bundle", "config.json"), "utf8")).process,
    healthCheck,
  };
}

/** Returns the command that makes the root directory, the options of `umoci config`, and the health check. */
function readDockerfile() {
  const [buildStage, lastStage] = readStages();
  const makeRoot = buildStage!.at(-1)!;
  const [copyRoot, ...settings] = lastStage!;
  assert.deepEqual(makeRoot, { name: "RUN", text: "deploy/rootfs.sh /image" });
  assert.deepEqual(copyRoot, { name: "COPY", text: "--from=build /image /" });

  // An OCI image has no health check, so the tests run that command themselves.
  const healthInstruction = settings.find(({ name }) => name === "HEALTHCHECK")!;
  const options = settings
    .filter((instruction) => instruction !== healthInstruction)
    .flatMap(({ name, text }) => {
      const { option, read } = SETTINGS[name]!;
      return read(text).flatMap((value) => [`--config.${option}`, value]);
    });

  return {
    rootCommand: makeRoot.text,
    options,
    healthCheck: asJsonArray(healthInstruction.text.replace(/^.*CMD /, "")),
  };
}

interface Instruction {
  readonly name: string;
  readonly text: string;
}

/** Reads the instructions of the Dockerfile by stage, without FROM. */
function readStages(): Instruction[][] {
  const lines = readFileSync(join(REPOSITORY, "Dockerfile"), "utf8").split("\n");
  const stages: Instruction[][] = [];
  const isInstruction = (line: string) => /^[^#]/.test(line);
  for (const line of lines.filter(isInstruction)) {
    const [, name, text] = /^(\S+) (.+)$/.exec(line)!;
    if (name === "FROM") stages.push([]);
    else stages.at(-1)!.push({ name: name!, text: text! });
  }
  return stages;
}
