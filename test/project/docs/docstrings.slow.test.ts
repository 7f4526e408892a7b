// Compiles the `@example` of each docstring. An example is a fragment, so it is completed to a program: it gets the
// exports of its own file, some common imports, and declarations of the values that an application would have. The
// build of the site checks that each public function has an example.
// @module-tag release

import assert from "node:assert/strict";
import { join } from "node:path";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { allFiles, ROOT, read } from "../../tidy/repository-files.ts";
import { compile, type Program } from "./programs.ts";

/** Names that an example may use without an import, besides the functions of its own file. */
const IMPORTS = {
  tidegate: "createLimiter, tokenBucket, type Clock, type Limiter, type Telemetry",
  "tidegate/gossip": "httpTransport",
  "tidegate/key-value": "type Entry, type KeyValueDatabase",
  "tidegate/redis": "redisStore",
  "tidegate-client": "createClient",
  "node:fs": "readFileSync, writeFileSync",
  "@ai-sdk/openai": "openai",
  "@anthropic-ai/sdk": "Anthropic",
  "@fastify/rate-limit": "fastifyRateLimit",
  "@nestjs/common": "UseGuards",
  "@nestjs/throttler": "ThrottlerModule",
  ai: "wrapLanguageModel",
  fastify: "type FastifyRequest",
  openai: "OpenAI",
  ws: "WebSocketServer",
};

/** Values that the application has already. */
const GLOBALS = `declare global {
  const url: string, secret: string;
  const limiter: import("tidegate").Limiter;
  const policies: Record<string, import("tidegate").PolicyOptions>;
  const decision: import("tidegate").Decision;
  const reservation: import("tidegate").Reservation;
  const transport: import("tidegate/gossip").HttpTransport;
  const provider: { getMeter(name: string): import("tidegate/opentelemetry").OpenTelemetryMeter };
  const env: { COUNTS: import("tidegate/cloudflare").ObjectBinding };
  const waitUntil: (work: Promise<unknown>) => void;
  const get: import("tidegate/key-value").KeyValueDatabase["get"];
  const compareAndSet: import("tidegate/key-value").KeyValueDatabase["compareAndSet"];
  const io: import("socket.io").Server;
  const server: import("ws").WebSocketServer;
  const pg: typeof import("pg");
}`;

/** A further line for the examples of a file whose path contains the key. */
const FRAMEWORKS = {
  express: 'declare const app: import("express").Express;',
  fastify: 'declare const app: import("fastify").FastifyInstance;',
  hono: 'declare const app: import("hono").Hono;',
  koa: 'import Koa from "koa"; const app = new Koa();',
  grpc: 'import * as grpc from "@grpc/grpc-js";',
};

const EXPORTED_NAME = /(?<=^export (async )?(function|class|const) )\w+/gm;
/** The lines of a docstring after `@example`, up to the next tag or its end. */
const EXAMPLE = /(?<=@example\n)( +\* (?!@).*\n)+/g;
/** The star at the start of such a line, and a code fence after it. */
const MARGIN = /^ +\* (```.*)?/gm;

/** Returns the imports and declarations for an example, all on one line. */
function preambleOf(path: string, source: string, code: string): string {
  const exported: string[] = source.match(EXPORTED_NAME) ?? [];
  const isFree = (name: string) => !exported.includes(name) && !code.includes(`const ${name} `);
  const ownModule = JSON.stringify(join(ROOT, path.replace(/ts$/, "js")));

  const ownImport = `import { ${[...new Set(exported)]} } from ${ownModule};`;
  const commonImports = Object.entries(IMPORTS).map(
    ([from, names]) => `import { ${names.split(", ").filter(isFree)} } from "${from}";`,
  );
  const frameworkLines = Object.entries(FRAMEWORKS)
    .filter(([name]) => path.includes(name))
    .map(([, line]) => line);
  return [ownImport, ...commonImports, ...frameworkLines].join("");
}

/** Returns a program for each `@example` of a source file. */
function examplesOf(path: string, source: string): Program[] {
  const examples = source.match(EXAMPLE) ?? [];
  return examples.map((example, index) => {
    const code = example.replace(MARGIN, "");
    return {
      file: `${path}/example-${index + 1}.ts`,
      code: `${preambleOf(path, source, code)}\n${code}`,
    };
  });
}

test("the examples of all docstrings compile", () => {
  const sources = allFiles().filter((path) => /^packages\/\w+\/src\/.*\.ts$/.test(path));
  const errors = compile(temporaryFolder("docstrings"), [
    { file: "globals.ts", code: GLOBALS },
    ...sources.flatMap((path) => examplesOf(path, read(path))),
    // A mistake on purpose.
    ...examplesOf("packages/tidegate/src/index.ts", " * @example\n * limiter.nope();\n"),
  ]);

  // That one mistake shows that the examples are found and checked.
  assert.equal(errors.length, 1, errors.join("\n"));
  assert.match(errors[0]!, /'nope' does not exist/);
});

test("the compiler's message for a wrong policy lists only the valid names", () => {
  const code = `import { createLimiter } from "tidegate";
    const limiter = createLimiter({ policies: { api: { limits: [] }, login: { limits: [] } } });
    limiter.check({ policy: "apo", key: "ada" });`;

  const [error] = compile(temporaryFolder("names"), [{ file: "typo.ts", code }]);

  assert.match(error!, /'"apo"' is not assignable to type '"api" \| "login"'/);
});
