// Runs commands of the image as a container runtime would: as its user, without capabilities, on a read-only root, and
// in a network that has only a loopback. The sandbox is bubblewrap (`bwrap`), which needs neither a daemon nor root.

import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import type { Image } from "./image-build.ts";

/** Returns the beginning of a command that runs the rest in a network of its own. Throws if this machine cannot. */
export function ownNetworkCommand(): string[] {
  const asRoot = ["--unshare-user", "--uid", "0", "--gid", "0", "--cap-add", "ALL"];
  const options = [...asRoot, "--unshare-net", "--die-with-parent", "--dev-bind", "/", "/"];
  const probe = spawnSync("bwrap", [...options, "true"], { encoding: "utf8" });
  if (probe.status !== 0) {
    const reason = probe.error?.message ?? probe.stderr;
    throw new Error(`This test needs bwrap, and a system that permits user namespaces: ${reason}`);
  }
  return ["bwrap", ...options];
}

/** Files and variables that a user adds to a container. */
export interface ContainerOptions {
  /** Directories or files of this machine by their place in the container. */
  readonly mounts?: Readonly<Record<string, string>>;
  /** The directory of this machine for the volume of the image. Default: an empty one. */
  readonly volume?: string;
  readonly environment?: Readonly<Record<string, string>>;
}

/** The end of a command. */
export interface Outcome {
  readonly code: number | null;
  readonly output: string;
}

/** A container that was started. */
export interface Container {
  readonly ended: Promise<Outcome>;
  /** Sends the signal of `docker stop`, unless the command has ended. */
  stop(): Promise<Outcome>;
}

/** Starts a command in a container of its own. Containers share the network of this process. */
export async function startContainer(
  image: Image,
  command: readonly string[] = image.process.args,
  options: ContainerOptions = {},
): Promise<Container> {
  // A mount needs a file to cover, and the root is read-only later. So create it now, as a runtime does.
  for (const place of Object.keys(options.mounts ?? {}).map((name) => join(image.root, name))) {
    if (!existsSync(place)) writeFileSync(place, "");
  }

  const child = spawn("bwrap", [...bwrapOptions(image, options), ...command], {
    stdio: ["ignore", "pipe", "pipe", "pipe"],
  });
  const outputs = Promise.all([text(child.stdout!), text(child.stderr!)]);
  const ended = Promise.all([once(child, "exit"), outputs]).then(([[code], output]): Outcome => {
    return { code, output: output.join("") };
  });

  // Signals must go to the command, not to bwrap, which reports the command's process on descriptor 3.
  const information = await text(child.stdio[3] as Readable);
  if (information === "") throw new Error(`bwrap failed: ${(await ended).output}`);
  const { "child-pid": pid } = JSON.parse(information);

  const stop = () => {
    if (child.exitCode === null) process.kill(pid, "SIGTERM");
    return ended;
  };
  return { ended, stop };
}

function bwrapOptions(
  image: Image,
  { mounts = {}, environment = {}, volume }: ContainerOptions,
): string[] {
  const { user, env, cwd } = image.process;
  const variables = [
    ...env.map((assignment) => assignment.split("=")),
    ...Object.entries(environment),
  ];
  const dataDirectory = "/var/lib/tidegate";

  return [
    // The process: isolated but for the network, and without privileges.
    ["--unshare-all", "--share-net", "--as-pid-1", "--cap-drop", "ALL"],
    ["--die-with-parent", "--info-fd", "3"],
    ["--uid", String(user.uid), "--gid", String(user.gid)],
    // Its files.
    ["--ro-bind", image.root, "/", "--proc", "/proc", "--dev", "/dev"],
    volume === undefined ? ["--tmpfs", dataDirectory] : ["--bind", volume, dataDirectory],
    Object.entries(mounts).flatMap(([place, file]) => ["--ro-bind", file, place]),
    // Its variables and its working directory.
    ["--clearenv", ...variables.flatMap(([name, value]) => ["--setenv", name!, value!])],
    ["--chdir", cwd],
  ].flat();
}
