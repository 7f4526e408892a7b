// `tidegate serve` in a process of its own: its start, its output, its errors, and its stop by signals. On a terminal,
// it prints a banner with its addresses, and errors as plain text. Elsewhere, each line is JSON on standard error.
// Without a file it serves example policies, of which "login" allows five requests in a row.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, openSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { type Scope, suiteScope } from "tidegate-test-support/suite-scope";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { SOURCE_COMMAND, TIDEGATE_COMMAND } from "tidegate-test-support/tidegate-process";
import { beforeAll, describe, test } from "vitest";
import { inDirectory } from "../../config/support.ts";
import { AS_TERMINAL, execute, type Outcome, type Running, runHere, start } from "../support.ts";

const ANY_PORTS = {
  TIDEGATE_HTTP_PORT: "0",
  TIDEGATE_GRPC_PORT: "0",
  TIDEGATE_ADMIN_PORT: "0",
};

/** An address that is reserved for documentation, so that no machine has it. */
const FOREIGN_HOST = "192.0.2.1";

/** Returns the option with which Node runs `code` before the program. */
const preload = (code: string) => `--import=data:text/javascript,${encodeURIComponent(code)}`;

interface Served extends Running {
  /** URL of the HTTP server. */
  readonly url: string;
  readonly banner: string;
}

/** Starts the service on free ports, as on a terminal, and waits for its banner. */
async function serve(
  t: Scope,
  environment: Record<string, string> = {},
  file = TIDEGATE_COMMAND,
): Promise<Served> {
  const running = start(["serve"], {
    environment: { ...ANY_PORTS, ...environment },
    nodeOptions: AS_TERMINAL,
    file,
  });
  t.onTestFinished(async () => {
    running.child.kill("SIGKILL");
    await running.ended;
  });
  const banner = await eventually(() => {
    const text = running.stdout();
    assert.match(text, /Ctrl-C stops it\.\n\n$/, `${text}\n${running.stderr()}`);
    return text;
  });
  const url = /HTTP +(http:\S+)/.exec(banner)![1]!;
  return { ...running, url, banner };
}

/** Returns the lines of a log. Throws if one is not JSON, or if there is other output. */
function logOf({ stdout, stderr }: Outcome): Record<string, unknown>[] {
  assert.equal(stdout, "");
  return stderr
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line));
}

/** Makes Node print the URL of each module that it loads. */
const PRINT_LOADED_MODULES = preload(`process.getBuiltinModule("module").registerHooks({
  load: (url, context, next) => (console.error(url), next(url, context)),
})`);

test("a service in memory loads neither the Redis store nor gossip", async (t) => {
  // Run from the sources, each module has a file whose name tells what it is.
  const { stderr } = await serve(t, { NODE_OPTIONS: PRINT_LOADED_MODULES }, SOURCE_COMMAND);

  await eventually(() => assert.match(stderr(), /memory-store\.ts.*"started"/s));
  assert.doesNotMatch(stderr(), /src\/(stores\/redis|coordination\/(central|hybrid|gossip))\//);
  assert.doesNotMatch(
    stderr(),
    /^node:http$/m,
    "an import of node:http would also load Node's WebSocket client",
  );
});

describe("with the example policies", () => {
  const scope = suiteScope();
  let service: Served;
  beforeAll(async () => {
    service = await serve(scope);
  });
  const checkLogin = (key: string, ...options: string[]) =>
    runHere(["check", "login", key, "--url", service.url, ...options]);

  test("the banner says that there is no file", () => {
    assert.match(service.banner, /Tidegate \d+\.\d+\.\d+ is listening\./);
    assert.match(service.banner, /no file: example policies/);
  });

  test("five logins are allowed and the sixth is denied", async () => {
    for (let left = 4; left >= 0; left -= 1) {
      const { code, stdout, stderr } = await checkLogin("user:1");
      assert.deepEqual({ code, stderr }, { code: 0, stderr: "" });
      const nearNote = left <= 1 ? ", near the limit" : "";
      const refillNote = "full again in [\\d.]+ [ms]+";
      assert.match(
        stdout,
        new RegExp(`^allowed, ${left} of 5 remaining${nearNote}, ${refillNote} \\(login\\)\\n$`),
      );
    }

    const denied = await checkLogin("user:1");
    assert.equal(denied.code, 1);
    assert.match(denied.stdout, /^denied, retry in [\d.]+ s \(login: 0 of 5 remaining\)\n$/);

    const peeked = await checkLogin("user:1", "--peek");
    assert.equal(peeked.code, 1);
    assert.match(peeked.stdout, /^would be denied/);
  });

  test("--json prints the decision, and a cost of 0 is allowed even at the limit", async () => {
    await checkLogin("user:2", "--cost", "5");

    const { code, stdout } = await checkLogin("user:2", "--json", "--cost", "0");

    assert.equal(code, 0);
    assert.partialDeepStrictEqual(JSON.parse(stdout), {
      allowed: true,
      policy: "login",
      key: "user:2",
      limit: 5,
    });
  });

  test("a cost above the limit is denied for good", async () => {
    const tooCostly = await checkLogin("user:3", "--cost", "6");
    assert.equal(tooCostly.code, 1);
    assert.equal(
      tooCostly.stdout,
      "denied, and retrying will not help: 6 is above the limit of 5 (login)\n",
    );
  });

  test("a misspelt policy gets a suggestion", async () => {
    const misspelt = await runHere(["check", "lgin", "user:1", "--url", `${service.url}/`]);
    assert.equal(misspelt.code, 2);
    assert.equal(misspelt.stdout, "");
    assert.match(misspelt.stderr, /^tidegate: unknown policy "lgin".*did you mean "login"\?\n$/);
  });
});

/** A file on a full disk. Only Linux has it. */
const FULL_DISK = "/dev/full";

for (const { name, output } of [
  { name: "the disk is full", output: FULL_DISK },
  { name: "the pipe is closed", output: "pipe" },
] as const) {
  test(`a service keeps running if it cannot write its log: ${name}`, {
    tags: "release",
    skip: output === FULL_DISK && !existsSync(FULL_DISK),
  }, async (t) => {
    const port = await freePort();
    const target = output === "pipe" ? output : openSync(output, "w");
    // No Redis listens on port 1, so the service has an outage to log.
    const child = spawn(process.execPath, [TIDEGATE_COMMAND, "serve"], {
      env: { ...ANY_PORTS, TIDEGATE_HTTP_PORT: `${port}`, TIDEGATE_STORE: "redis://127.0.0.1:1" },
      stdio: ["ignore", target, target],
    });
    t.onTestFinished(() => {
      child.kill("SIGKILL");
    });
    // If the outputs are pipes, close their reading ends.
    child.stdout?.destroy();
    child.stderr?.destroy();

    const url = `http://127.0.0.1:${port}`;
    await eventually(async () => {
      const answer = await fetch(`${url}/readyz`);
      assert.equal(((await answer.json()) as { store: string }).store, "unavailable");
    });

    const { code } = await runHere(["check", "login", "user:1", "--url", url]);
    assert.equal(code, 0);

    const ended = once(child, "exit");
    child.kill("SIGTERM");
    const [exitCode, signal] = await ended;
    assert.deepEqual({ exitCode, signal }, { exitCode: 0, signal: null });
  });
}

for (const { checks, exitCode } of [
  { checks: 0, exitCode: 0 },
  { checks: 3, exitCode: 1 },
]) {
  test(`a service that cannot save exits with ${exitCode} after ${checks} checks`, {
    tags: "release",
  }, async (t) => {
    // A file stands in the place of the data directory.
    const directory = join(temporaryFolder("serve"), "data");
    writeFileSync(directory, "");
    const port = await freePort();
    const child = spawn(process.execPath, [TIDEGATE_COMMAND, "serve"], {
      env: { ...ANY_PORTS, TIDEGATE_HTTP_PORT: `${port}`, TIDEGATE_DATA_DIRECTORY: directory },
    });
    t.onTestFinished(() => void child.kill("SIGKILL"));
    const log = text(child.stderr);

    const url = `http://127.0.0.1:${port}`;
    await eventually(async () => assert.ok((await fetch(`${url}/readyz`)).ok));
    for (let count = 0; count < checks; count += 1) {
      await runHere(["check", "login", "user:1", "--url", url]);
    }
    const ended = once(child, "exit");
    child.kill("SIGTERM");

    assert.deepEqual(await ended, [exitCode, null]);
    assert.equal(/other changes: 3\) could not be saved/.test(await log), checks > 0);
  });
}

test("a command whose result cannot be written fails", {
  skip: !existsSync(FULL_DISK),
}, async () => {
  const full = openSync(FULL_DISK, "w");
  const child = spawn(process.execPath, [TIDEGATE_COMMAND, "--version"], {
    stdio: ["ignore", full, "pipe"],
  });

  const chunks = await child.stderr!.toArray();
  assert.match(String(Buffer.concat(chunks)), /^tidegate: cannot write the output: ENOSPC/);
  assert.equal(child.exitCode ?? (await once(child, "exit"))[0], 2);
});

test("--peek takes nothing, and a real process has the same exit code", {
  tags: "release",
}, async (t) => {
  const { url } = await serve(t);
  const args = ["check", "login", "a key/ü&x=1", "--url", url];

  const peeked = await execute([...args, "--peek", "--cost", "5"]);
  assert.deepEqual(peeked, {
    code: 0,
    stdout: "would be allowed, 5 of 5 remaining (login)\n",
    stderr: "",
  });

  const taken = await execute([...args, "--cost", "5"]);
  assert.equal(taken.code, 0);
  assert.match(taken.stdout, /^allowed, 0 of 5 remaining/);
  assert.equal((await execute(args)).code, 1);
});

test("the command in the banner works", async (t) => {
  const { banner } = await serve(t);
  // The banner has the line: curl -sw '\n' URL -H 'HEADER: VALUE' -d 'BODY'
  const curl = /curl -sw '\\n' (\S+) -H '([^:]+): ([^']+)' -d '([^']+)'/.exec(banner);
  assert.ok(curl, banner);
  const [, url, header, value, body] = curl;

  const response = await fetch(url!, {
    method: "POST",
    headers: { [header!]: value! },
    body: body!,
  });

  assert.equal(response.status, 200);
  const decision = (await response.json()) as { allowed: boolean; policy: string };
  assert.equal(decision.allowed, true);
  assert.equal(decision.policy, "login");
});

test("SIGTERM and SIGINT drain and exit with 0; the log is JSON on standard error", {
  tags: "release",
}, async (t) => {
  for (const signal of ["SIGTERM", "SIGINT"] as const) {
    const { child, ended, banner } = await serve(t);

    child.kill(signal);
    const { code, stdout, stderr } = await ended;

    assert.deepEqual(
      { code, stdout },
      {
        code: 0,
        stdout: `${banner}\n  Stopping: waiting for calls in flight. Press Ctrl-C again to stop now.\n`,
      },
    );
    const messages = stderr
      .trimEnd()
      .split("\n")
      .map((line) => (JSON.parse(line) as { msg: string }).msg);
    assert.deepEqual(messages.slice(-2), ["draining", "stopped"]);
  }
});

test("a second signal exits with 1 at once, even with calls in flight", {
  tags: "release",
}, async (t) => {
  const { child, ended, url, stderr } = await serve(t, { TIDEGATE_DRAIN_TIMEOUT: "1h" });
  const { hostname, port } = new URL(url);
  const socket = connect(Number(port), hostname);
  t.onTestFinished(() => {
    socket.destroy();
  });
  socket.on("error", () => {});
  await once(socket, "connect");
  // The body of this request never ends.
  socket.write(
    "POST /v1/check HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 99\r\n\r\n{",
  );
  // A response on another connection shows that the request above has arrived.
  await fetch(`${url}/healthz`);

  child.kill("SIGTERM");
  await eventually(() => assert.match(stderr(), /"draining"/));
  assert.equal(child.exitCode, null, "it waits for the request in flight");

  child.kill("SIGINT");
  assert.equal((await ended).code, 1);
});

test("a port in use exits with 1 and names the variable to change", async (t) => {
  const server = createServer();
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.onTestFinished(() => {
    server.close();
  });
  const { port } = server.address() as { port: number };

  const cases = [
    { variable: "TIDEGATE_HTTP_PORT", name: "HTTP", key: "ports.http" },
    { variable: "TIDEGATE_GRPC_PORT", name: "gRPC", key: "ports.grpc" },
    { variable: "TIDEGATE_ADMIN_PORT", name: "metrics", key: "ports.admin" },
  ] as const;

  for (const { variable, name, key } of cases) {
    const environment = { ...ANY_PORTS, [variable]: String(port), TIDEGATE_LOG_LEVEL: "silent" };
    const { code, stdout, stderr } = await execute(["serve"], {
      environment,
      nodeOptions: AS_TERMINAL,
    });

    assert.deepEqual({ code, stdout }, { code: 1, stdout: "" });
    assert.ok(
      stderr.endsWith(
        `tidegate: cannot listen on port ${port} of 127.0.0.1 for ${name}: another program already listens there.\n` +
          `Stop that program, or choose another port with ${variable} or ${key} (0: any free port).\n`,
      ),
      stderr,
    );
  }
});

test("the error names a host that is not an address of this machine", async () => {
  const environment = { ...ANY_PORTS, TIDEGATE_HOST: FOREIGN_HOST, TIDEGATE_LOG_LEVEL: "silent" };
  const { code, stderr } = await execute(["serve"], { environment, nodeOptions: AS_TERMINAL });
  assert.equal(code, 1);
  assert.match(
    stderr,
    /of 192\.0\.2\.1 for .*\nSet TIDEGATE_HOST or host to an address of this machine\.\n$/,
  );
});

test("an invalid file exits with 2 and starts nothing", async () => {
  await inDirectory({ "tidegate.yaml": "policies: { api: 1 }\n" }, async (directory) => {
    const { code, stdout, stderr } = await execute(["serve"], {
      directory,
      environment: ANY_PORTS,
      nodeOptions: AS_TERMINAL,
    });
    assert.deepEqual({ code, stdout }, { code: 2, stdout: "" });
    assert.match(stderr, /^tidegate\.yaml:1:18: policies\.api must be a map/);
  });
});

test("without a terminal, each line is JSON: also warnings, and the last error", {
  tags: "release",
}, async () => {
  const warnAndCrashOnSignal = `process.on("SIGUSR2", () => {
    process.emitWarning("odd");
    setImmediate(() => { throw new TypeError("a bug"); });
  })`;
  const nodeOptions = [preload(warnAndCrashOnSignal)];
  // The misspelt variable causes a warning at the start.
  const environment = { ...ANY_PORTS, TIDEGATE_HTPP_PORT: "1" };
  const { child, stderr, ended } = start(["serve"], { environment, nodeOptions });
  await eventually(() => assert.match(stderr(), /"started"/));

  child.kill("SIGUSR2");
  const log = logOf(await ended);

  assert.match(String(log[0]!.warning), /TIDEGATE_HTPP_PORT/);
  assert.deepEqual(
    log.slice(-2).map(({ msg }) => msg),
    ["odd", "stopped by an internal error"],
  );
  assert.match(JSON.stringify(log.at(-1)), /TypeError.*stack/);
  assert.equal(child.exitCode, 1);
});

test("without a terminal, a wrong file and a wrong host are JSON, at any log level", {
  tags: "release",
}, async () => {
  const environment = { ...ANY_PORTS, TIDEGATE_HOST: FOREIGN_HOST, TIDEGATE_LOG_LEVEL: "silent" };
  // With that host, a file without `access` would have a second problem.
  const file = "policies: { api: 1 }\naccess: { anonymous: { permissions: [check] } }\n";
  await inDirectory({ "tidegate.yaml": file }, async (directory) => {
    const [wrongFile, wrongHost] = await Promise.all([
      execute(["serve"], { directory, environment }),
      execute(["serve"], { environment }),
    ]);

    assert.equal(wrongFile.code, 2);
    assert.equal(wrongHost.code, 1);
    assert.match(
      String(logOf(wrongFile)[0]!.problem),
      /^tidegate\.yaml:1:18: policies\.api must be a map/,
    );
    assert.match(String(logOf(wrongHost)[0]!.reason), /^cannot listen on port 0 of 192\.0\.2\.1/);
  });
});

test("the service starts without its Redis and never prints the password", async (t) => {
  const store = "redis://user:hunter2@127.0.0.1:1";
  const { banner, child, ended } = await serve(t, { TIDEGATE_STORE: store });
  assert.match(banner, /Store +redis:\/\/\*\*\*@127\.0\.0\.1:1, not reachable yet/);

  child.kill("SIGTERM");
  const { code, stdout, stderr } = await ended;
  assert.equal(code, 0);
  assert.doesNotMatch(stdout + stderr, /hunter2/);
});
