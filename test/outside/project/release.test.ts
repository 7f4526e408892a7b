// Rehearses a release. The set-up copies the repository, gives the copy a bare `origin` beside it, and raises the
// version with the commands of docs/contributing/releases.md. The tests then run the scripts of the release workflow,
// against one small server that stands in for both npm and a container registry.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { cpSync, readFileSync } from "node:fs";
import { createServer, type IncomingHttpHeaders } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { promisify } from "node:util";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { PACKAGES, userEnvironment } from "tidegate-test-support/packed";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { afterAll, beforeAll, test } from "vitest";
import { parse } from "yaml";
import { allFiles, ROOT, read } from "../../tidy/repository-files.ts";

const { version: OLD_VERSION } = JSON.parse(read("package.json"));
const [major, minor] = OLD_VERSION.split(/[.-]/).map(Number);
// After 1.2.0-rc.1, the next minor version is 1.2.0.
const NEW_VERSION = `${major}.${OLD_VERSION.includes(".0-") ? minor : minor + 1}.0`;

const temporary = temporaryFolder("release");
const copy = join(temporary, "copy");
/** The PUT requests, by path. */
const stored = new Map<string, { body: Buffer; headers: IncomingHttpHeaders }>();
/** Stands in for both registries. Like npm it refuses to replace a package; containers are under /v2/. */
const registry = createServer(async (request, response) => {
  const path = request.url!.replace(/\?.*/, "");
  const body = await buffer(request);

  // A POST begins the upload of a layer, and is told where to PUT it.
  if (request.method === "POST") return response.writeHead(202, { location: path }).end();
  if (request.method !== "PUT") {
    const found = request.method === "GET" ? stored.get(path) : undefined;
    if (found === undefined) return response.writeHead(404).end();
    return response.setHeader("content-type", found.headers["content-type"]!).end(found.body);
  }

  if (stored.has(path) && !path.startsWith("/v2/")) return response.writeHead(403).end();
  stored.set(path, { body, headers: request.headers });
  return response.writeHead(201).end();
});
let host: string;

/** Runs a script in the copy, and returns its output. Rejects at the first command that fails. */
async function shell(script: string, env: object = {}): Promise<string> {
  const options = { cwd: copy, env: { ...userEnvironment, ...env } };
  return (await promisify(execFile)("bash", ["-ec", script], options)).stdout;
}

/** Runs the script of a step as GitHub does, after the shell code in `prelude`. */
function runWorkflowStep(id: string, env: object = {}, prelude = ""): Promise<string> {
  const jobs: { steps?: { id?: string; run: string }[] }[] = Object.values(
    parse(read(".github/workflows/release.yml")).jobs,
  );
  const { run } = jobs.flatMap(({ steps = [] }) => steps).find((each) => each.id === id)!;
  return shell(prelude + run, {
    GITHUB_SERVER_URL: "https://git.example.com",
    GITHUB_REPOSITORY: "Some-Owner/Limiter",
    GITHUB_REF_NAME: `v${NEW_VERSION}`,
    RUNNER_TEMP: temporary,
    REGISTRY: host,
    ...env,
  });
}

beforeAll(async () => {
  await once(registry.listen(0, "127.0.0.1"), "listening");
  host = `127.0.0.1:${(registry.address() as AddressInfo).port}`;

  for (const file of allFiles()) cpSync(join(ROOT, file), join(copy, file));
  await shell(`git init -q -b main; git config user.name Ada; git config user.email ada@example.com
    git add .; git commit -q -m first; git init -q --bare ../origin
    git remote add origin ../origin; git push -q -u origin main`);

  const blocks = codeBlocks("docs/contributing/releases.md");
  await shell(blocks.find(({ code }) => code.includes("npm version"))!.code);
});
afterAll(() => {
  registry.close();
});

test("actionlint and shellcheck accept the workflows", async () => {
  // Without shellcheck, actionlint does not check the scripts, and is silent about it.
  await shell("shellcheck --version; actionlint");
});

test("one command sets the version everywhere, dates the changelog, commits and tags", async () => {
  assert.equal(await shell("git status --short; git -C ../origin tag"), `v${NEW_VERSION}\n`);

  // Only files about the past may keep the former version. Lock files have other packages of the same version.
  const past = "':!CHANGELOG.md' ':!docs/design' ':!docs/measurements'";
  // Matches the exact version, but no range such as ^1.2.0, and no part of a longer number.
  const findFormer = `git grep -I -E '(^|[^0-9.^])${OLD_VERSION.replaceAll(".", "[.]")}([^0-9]|$)'`;
  const leftOver = await shell(
    `${findFormer} -- ${past} ':!*package-lock.json' ':!*.test.ts' || true`,
  );
  assert.equal(leftOver, "");

  const changelog = readFileSync(join(copy, "CHANGELOG.md"), "utf8");
  assert.match(
    changelog,
    new RegExp(`\n## Unreleased\n\n## ${NEW_VERSION} - \\d{4}-\\d\\d-\\d\\d\n`),
  );
});

test("a release needs the tag of its version, and a registry", async () => {
  await runWorkflowStep("check");

  const printed = (pattern: RegExp) => (error: { stdout: string }) => pattern.test(error.stdout);
  await assert.rejects(
    runWorkflowStep("check", { GITHUB_REF_NAME: "v0.0.0" }),
    printed(/tag is v0\.0\.0/),
  );
  await assert.rejects(runWorkflowStep("check", { REGISTRY: "" }), printed(/variable REGISTRY/));
});

test("the published chart names the published image", async () => {
  // The stand-in has no certificate, so this shell function adds --plain-http to `helm push`.
  const plainHttpHelm = 'helm() { command helm "$@" $([ $1 != push ] || echo --plain-http); }\n';

  await runWorkflowStep("chart", {}, plainHttpHelm);

  const manifest = `/v2/some-owner/charts/tidegate/manifests/${NEW_VERSION}`;
  assert.ok(stored.has(manifest), [...stored.keys()].join());
  const objects = await shell(
    `helm template ../tidegate-${NEW_VERSION}.tgz --set counts.trialValkey=true`,
  );
  assert.ok(objects.includes(`image: ${host}/some-owner/limiter:${NEW_VERSION}\n`), objects);
});

test("the packages are published with their repository, dependencies first; a second run skips them", {
  tags: "release",
}, async () => {
  await runWorkflowStep("install");
  const env = {
    // On GitHub, npm gets this token by itself, as a trusted publisher.
    [`npm_config_//${host}/:_authToken`]: "a-token",
    npm_config_registry: `http://${host}/`,
    npm_config_userconfig: join(temporary, "npmrc"),
    npm_config_cache: join(temporary, "cache"),
  };
  await assert.rejects(runWorkflowStep("known", env), { stdout: /Publish tidegate once by hand/ });

  await runWorkflowStep("packages", env);
  await runWorkflowStep("known", env);

  const uploadOrder = [...stored.keys()];
  for (const { name } of PACKAGES.map(({ manifest }) => manifest)) {
    const { body, headers } = stored.get(`/${name}`)!;
    const published = JSON.parse(String(body));
    const { repository, dependencies, peerDependencies } = published.versions[NEW_VERSION];
    assert.equal(headers.authorization, "Bearer a-token");
    assert.deepEqual(published["dist-tags"], { latest: NEW_VERSION });
    assert.equal(repository.url, "git+https://git.example.com/Some-Owner/Limiter.git");

    const needed = { ...dependencies, ...peerDependencies };
    assert.equal("tidegate" in needed, name !== "tidegate");
    for (const other of Object.keys(needed).filter((dependency) =>
      dependency.startsWith("tidegate"),
    )) {
      assert.equal(needed[other], NEW_VERSION);
      assert.ok(
        uploadOrder.indexOf(`/${other}`) < uploadOrder.indexOf(`/${name}`),
        `${other} before ${name}`,
      );
    }
  }

  // A second run fails with a 403 unless it skips what is already published.
  stored.delete("/tidegate-client");
  await runWorkflowStep("packages", env);
  assert.ok(stored.has("/tidegate-client"));
});

test("the wheel has the version of the release, and installs", { tags: "release" }, async () => {
  await runWorkflowStep("wheel");
  await shell(`python3 -m pip install --no-index --find-links ../wheel --target ../site tidegate-client==${NEW_VERSION}
    PYTHONPATH=../site python3 -c "from tidegate_client import Client"`);
});

test("the tagged Go module builds under the repository's address; a second run keeps the tag", {
  tags: "release",
}, async () => {
  await shell("git clone -q --branch main ../origin ../runner");

  await runWorkflowStep("go", {}, "cd ../runner\n");
  await runWorkflowStep("go", {}, "cd ../runner\n");

  const built = await shell(`git clone -q --branch clients/go/v${NEW_VERSION} ../origin ../module
    cd ../module/clients/go; go vet ./...; go list -m`);
  assert.match(built, /^git\.example\.com\/Some-Owner\/Limiter\/clients\/go/);
});
