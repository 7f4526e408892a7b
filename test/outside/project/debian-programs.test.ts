// `downloadPrograms` unpacks a Debian program into a cache folder, without root. It must bring the program's
// companions, the packages that are built from the same source, even if the system has them: the program looks for
// their files beside itself. The test uses the real apt, with a small archive of its own.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";

const { downloadPrograms } = await import(
  new URL("../../../scripts/programs/debian-programs.mjs", import.meta.url).href
);

const directory = temporaryFolder("debian");

/** Writes an executable file into the temporary folder, and returns its full path. */
function write(path: string, text: string): string {
  mkdirSync(dirname(join(directory, path)), { recursive: true, mode: 0o755 });
  writeFileSync(join(directory, path), text, { mode: 0o755 });
  return join(directory, path);
}

interface Package {
  readonly name: string;
  /** Further lines of its control file. */
  readonly fields: string;
  readonly file: string;
  readonly text: string;
}

/** Builds a package with one file. Returns its records for the archive and for dpkg's status. */
function buildPackage({ name, fields, file, text }: Package) {
  const control = `Package: ${name}\nVersion: 1\nArchitecture: all\n${fields}Maintainer: none\nDescription: a test\n`;
  write(`${name}/DEBIAN/control`, control);
  write(`${name}/${file}`, text);
  execFileSync("dpkg-deb", ["--build", name, `${name}.deb`], { cwd: directory, stdio: "pipe" });

  const bytes = readFileSync(join(directory, `${name}.deb`));
  const hash = createHash("sha256").update(bytes).digest("hex");
  return {
    offered: `${control}Filename: ${name}.deb\nSize: ${bytes.length}\nSHA256: ${hash}\n`,
    installed: `${control}Status: install ok installed\n`,
  };
}

/** Builds the program `viewer`, its two companions, and a library from another source. */
function buildViewerPackages() {
  // The program prints the two files of its companions.
  const program = '#!/bin/sh\ncd "$(dirname "$0")" && cat common data\n';
  return [
    buildPackage({
      name: "viewer",
      fields: "Depends: libbase, viewer-common (= 1)\n",
      file: "usr/lib/viewer/viewer",
      text: program,
    }),
    buildPackage({
      name: "viewer-common",
      fields: "Source: viewer (1)\nDepends: viewer-data:any (>= 1) | other-data\n",
      file: "usr/lib/viewer/common",
      text: "common ",
    }),
    buildPackage({
      name: "viewer-data",
      fields: "Source: viewer\nMulti-Arch: allowed\n",
      file: "usr/lib/viewer/data",
      text: "data",
    }),
    buildPackage({
      name: "libbase",
      fields: "Source: base\n",
      file: "usr/lib/libbase.so",
      text: "",
    }),
  ];
}

/** Points apt to an archive of these packages. Returns a status file of dpkg in which all are installed. */
function offerAsInstalled(packages: readonly ReturnType<typeof buildPackage>[]): string {
  write("Packages", packages.map(({ offered }) => offered).join("\n"));
  const status = write("status", packages.map(({ installed }) => installed).join("\n"));
  write("etc/sources.list", `deb [trusted=yes] copy:${directory} ./\n`);
  process.env.APT_CONFIG = write("apt.conf", `Dir::Etc "${directory}/etc";\n`);
  return status;
}

test("a program gets the files of its companion packages, but no library that the system has", () => {
  const status = offerAsInstalled(buildViewerPackages());
  const cache = join(directory, "cache");

  const problem = downloadPrograms({ viewer: "viewer" }, cache, status);

  assert.equal(problem, undefined);
  assert.equal(execFileSync(join(cache, "bin/viewer"), { encoding: "utf8" }), "common data");
  assert.deepEqual(readdirSync(join(cache, "root/usr/lib")), ["viewer"]);
});
