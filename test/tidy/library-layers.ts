// The layers of the library, and what each may import.

export interface Layer {
  /** Path prefixes below the library's src. A file belongs to the first layer that matches. */
  readonly files: readonly string[];
  /** Path prefixes that the layer may import, besides its own. */
  readonly may: readonly string[];
  /** Packages that the layer may import. "node:" is Node itself. */
  readonly packages: readonly string[];
}

/** The layers below the ports. */
const CORE = [
  "errors.ts",
  "platform/",
  "options/",
  "algorithms/",
  "policy/",
  "decision.ts",
  "decisions/",
];
const DOWN = [...CORE, "ports/"];
const BELOW_MIDDLEWARE = [...CORE, "limiter.ts", "runtime/", "calls/permit-wait.ts"];

/** Only the files of a framework may import its packages. */
function framework(name: string, packages: readonly string[]): Layer {
  return { files: [`middleware/${name}`], may: ["middleware/", ...BELOW_MIDDLEWARE], packages };
}

/** Imports point down. If a layer needs anything else, the caller passes it. */
export const LAYERS: readonly Layer[] = [
  { files: ["errors.ts"], may: [], packages: [] },
  { files: ["platform/"], may: [], packages: ["node:"] },
  { files: ["options/"], may: ["errors.ts"], packages: [] },
  { files: ["algorithms/"], may: ["errors.ts", "options/"], packages: [] },
  { files: ["policy/"], may: ["errors.ts", "platform/", "options/", "algorithms/"], packages: [] },
  { files: ["decision.ts"], may: ["options/", "algorithms/", "policy/"], packages: [] },
  { files: ["decisions/"], may: ["algorithms/", "policy/", "decision.ts"], packages: [] },
  { files: ["limiter.ts"], may: CORE, packages: [] },
  { files: ["ports/"], may: [...CORE, "limiter.ts"], packages: [] },
  { files: ["runtime/"], may: ["platform/", "options/", "ports/"], packages: ["node:"] },
  { files: ["stores/request-identity.ts", "stores/part-answer.ts"], may: DOWN, packages: [] },
  {
    files: ["stores/memory/"],
    may: [...DOWN, "runtime/", "stores/request-identity.ts", "stores/part-answer.ts"],
    packages: [],
  },
  {
    files: ["stores/rows/"],
    may: [
      ...DOWN,
      "runtime/",
      "stores/memory/",
      "stores/request-identity.ts",
      "stores/part-answer.ts",
    ],
    packages: [],
  },
  {
    files: ["stores/redis/"],
    may: [
      ...DOWN,
      "runtime/",
      "stores/share-store.ts",
      "stores/request-identity.ts",
      "stores/part-answer.ts",
    ],
    packages: ["node:", "ioredis"],
  },
  {
    files: ["stores/sql/"],
    may: [
      ...DOWN,
      "runtime/",
      "stores/rows/row-batch.ts",
      "stores/rows/limit-format.ts",
      "stores/share-store.ts",
      "stores/guarded/timeout.ts",
    ],
    packages: ["node:", "pg"],
  },
  {
    files: ["stores/share-store.ts"],
    may: [
      ...DOWN,
      "runtime/",
      "stores/memory/memory-store.ts",
      "stores/guarded/",
      "stores/leasing/",
    ],
    packages: [],
  },
  { files: ["stores/guarded/"], may: DOWN, packages: [] },
  { files: ["stores/leasing/"], may: [...DOWN, "stores/guarded/"], packages: [] },
  {
    files: ["stores/gossip/index.ts", "stores/gossip/counts/counting-store.ts"],
    may: [
      ...DOWN,
      "stores/gossip/",
      "runtime/",
      "stores/memory/memory-store.ts",
      "stores/rows/limit-format.ts",
    ],
    packages: [],
  },
  {
    files: ["stores/gossip/wire/state-page.ts", "stores/gossip/state-transfer/saved-gossip.ts"],
    may: [...DOWN, "stores/gossip/", "stores/rows/"],
    packages: [],
  },
  { files: ["stores/gossip/http/"], may: [...DOWN, "runtime/"], packages: ["node:"] },
  {
    files: ["stores/gossip/wire/signed-transport.ts"],
    may: [...DOWN, "stores/gossip/"],
    packages: ["node:"],
  },
  {
    files: ["stores/gossip/"],
    may: [
      ...DOWN,
      "stores/gossip/counts/counting-store.ts",
      "stores/gossip/state-transfer/saved-gossip.ts",
      "stores/gossip/wire/signed-transport.ts",
      "stores/gossip/wire/state-page.ts",
    ],
    packages: [],
  },
  { files: ["fetch.ts"], may: ["middleware/"], packages: [] },
  { files: ["validation.ts"], may: DOWN, packages: [] },
  { files: ["calls/"], may: [...DOWN, "limiter.ts", "runtime/"], packages: [] },
  {
    files: ["create-limiter.ts", "limiter-options.ts", "singleton.ts"],
    may: [...DOWN, "limiter.ts", "calls/", "runtime/", "stores/memory/memory-store.ts"],
    packages: [],
  },
  framework("express", ["express"]),
  framework("fastify", ["fastify"]),
  framework("fetch", []),
  framework("grpc", ["@grpc/grpc-js"]),
  framework("hono", ["hono"]),
  framework("koa", ["koa"]),
  framework("nest", ["@nestjs/"]),
  framework("core/node-exchange", ["node:"]),
  framework("socket-io", ["socket.io"]),
  framework("ws", ["node:", "ws"]),
  {
    files: ["middleware/drop-in/"],
    may: [...DOWN, "limiter.ts", "create-limiter.ts", "runtime/"],
    packages: [],
  },
  {
    files: ["middleware/ai/"],
    may: [...BELOW_MIDDLEWARE, "middleware/core/", "middleware/outgoing/"],
    packages: [],
  },
  {
    files: ["middleware/outgoing/"],
    may: [...BELOW_MIDDLEWARE, "middleware/core/", "calls/call-context.ts"],
    packages: [],
  },
  { files: ["middleware/"], may: BELOW_MIDDLEWARE, packages: [] },
  { files: ["opentelemetry/"], may: [...DOWN, "runtime/"], packages: [] },
  { files: ["internal.ts"], may: [...DOWN, "calls/", "stores/", "runtime/"], packages: [] },
  {
    files: ["internal-service.ts"],
    may: [...DOWN, "calls/", "stores/", "runtime/", "middleware/core/denial-page.ts"],
    packages: [],
  },
  {
    files: ["index.ts"],
    may: [
      ...DOWN,
      "limiter.ts",
      "create-limiter.ts",
      "limiter-options.ts",
      "runtime/manual-clock.ts",
      "stores/memory/memory-store.ts",
      "middleware/core/denial-page.ts",
      "middleware/core/problem-details.ts",
      "middleware/core/rate-limit-headers.ts",
    ],
    packages: [],
  },
];
