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
const CORE = ["errors.ts", "platform/", "options/", "algorithms/", "policy/", "decisions/"];
const DOWN = [...CORE, "ports/"];
const BELOW_MIDDLEWARE = [...CORE, "limiter.ts", "runtime/", "calls/waiting/permit-wait.ts"];

/** Only the files of a framework may import its packages. */
function framework(name: string, packages: readonly string[]): Layer {
  return { files: [`middleware/${name}`], may: ["middleware/", ...BELOW_MIDDLEWARE], packages };
}

/** The entry point of a store joins it to its coordinations, so it stands above both. */
function storeEntry(file: string, store: string, packages: readonly string[] = []): Layer {
  return {
    files: [file],
    may: [...DOWN, "runtime/", store, "coordination/share-store.ts"],
    packages,
  };
}

/** Imports point down. If a layer needs anything else, the caller passes it. */
export const LAYERS: readonly Layer[] = [
  { files: ["platform/"], may: [], packages: ["node:", "@noble/hashes"] },
  { files: ["errors.ts"], may: ["platform/"], packages: [] },
  { files: ["options/"], may: ["errors.ts"], packages: [] },
  { files: ["algorithms/"], may: ["errors.ts", "platform/", "options/"], packages: [] },
  { files: ["policy/"], may: ["errors.ts", "platform/", "options/", "algorithms/"], packages: [] },
  { files: ["decisions/"], may: ["options/", "algorithms/", "policy/"], packages: [] },
  { files: ["limiter.ts"], may: CORE, packages: [] },
  { files: ["ports/"], may: [...CORE, "limiter.ts"], packages: [] },
  { files: ["runtime/"], may: ["platform/", "options/", "ports/"], packages: ["node:"] },
  { files: ["stores/request-identity.ts", "stores/part-answer.ts"], may: DOWN, packages: [] },
  { files: ["stores/build-outcome.ts"], may: [...DOWN, "stores/part-answer.ts"], packages: [] },
  {
    files: ["stores/memory/"],
    may: [
      ...DOWN,
      "runtime/",
      "stores/request-identity.ts",
      "stores/part-answer.ts",
      "stores/build-outcome.ts",
    ],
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
      "stores/request-identity.ts",
      "stores/part-answer.ts",
      "stores/build-outcome.ts",
    ],
    packages: ["node:", "ioredis"],
  },
  {
    files: ["stores/sql/"],
    may: [...DOWN, "runtime/", "stores/rows/"],
    packages: ["node:", "pg"],
  },
  { files: ["stores/cloudflare/"], may: [...DOWN, "runtime/", "stores/rows/"], packages: [] },
  {
    files: ["coordination/share-store.ts"],
    may: [
      ...DOWN,
      "runtime/",
      "stores/memory/memory-store.ts",
      "coordination/central/",
      "coordination/hybrid/",
    ],
    packages: [],
  },
  {
    files: ["coordination/central/"],
    may: [...DOWN, "runtime/system.ts", "stores/memory/memory-store.ts"],
    packages: [],
  },
  { files: ["coordination/hybrid/"], may: [...DOWN, "coordination/central/"], packages: [] },
  {
    files: [
      "coordination/gossip/index.ts",
      "coordination/gossip/counts/counting-store.ts",
      "coordination/gossip/counts/key-counts.ts",
    ],
    may: [
      ...DOWN,
      "coordination/gossip/",
      "runtime/",
      "stores/memory/memory-store.ts",
      "stores/rows/limit-format.ts",
    ],
    packages: [],
  },
  {
    files: [
      "coordination/gossip/wire/count-format.ts",
      "coordination/gossip/state-transfer/saved-gossip.ts",
    ],
    may: [...DOWN, "coordination/gossip/", "stores/rows/"],
    packages: [],
  },
  { files: ["coordination/gossip/http/"], may: [...DOWN, "runtime/"], packages: ["node:"] },
  {
    files: ["coordination/gossip/wire/signed-transport.ts"],
    may: [...DOWN, "coordination/gossip/"],
    packages: ["node:"],
  },
  {
    files: ["coordination/gossip/"],
    may: [
      ...DOWN,
      "coordination/gossip/counts/counting-store.ts",
      "coordination/gossip/counts/key-counts.ts",
      "coordination/gossip/state-transfer/saved-gossip.ts",
      "coordination/gossip/wire/signed-transport.ts",
      "coordination/gossip/wire/count-format.ts",
    ],
    packages: [],
  },
  storeEntry("redis.ts", "stores/redis/"),
  storeEntry("postgres.ts", "stores/sql/"),
  storeEntry("sqlite.ts", "stores/sql/", ["node:"]),
  storeEntry("cloudflare.ts", "stores/cloudflare/"),
  { files: ["fetch.ts"], may: ["middleware/", "outgoing/"], packages: [] },
  { files: ["internal/platform.ts"], may: ["platform/"], packages: [] },
  { files: ["internal/options.ts"], may: DOWN, packages: [] },
  { files: ["calls/"], may: [...DOWN, "limiter.ts", "runtime/"], packages: [] },
  {
    files: [
      "create-limiter.ts",
      "limiter-options.ts",
      "limiter-settings.ts",
      "open-policies.ts",
      "singleton.ts",
    ],
    may: [...DOWN, "limiter.ts", "calls/", "runtime/", "stores/memory/memory-store.ts"],
    packages: [],
  },
  {
    files: ["middleware/core/options/short-form.ts"],
    may: [
      ...DOWN,
      "limiter.ts",
      "create-limiter.ts",
      "runtime/",
      "middleware/core/options/options.ts",
      "middleware/core/options/settings.ts",
      "middleware/core/misuse.ts",
    ],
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
    files: ["drop-in/"],
    may: [...DOWN, "limiter.ts", "create-limiter.ts", "runtime/"],
    packages: [],
  },
  {
    files: ["outgoing/ai/"],
    may: [...BELOW_MIDDLEWARE, "middleware/core/", "outgoing/"],
    packages: [],
  },
  {
    files: ["outgoing/"],
    may: [...BELOW_MIDDLEWARE, "middleware/core/", "calls/abort.ts", "calls/call-context.ts"],
    packages: [],
  },
  { files: ["middleware/"], may: BELOW_MIDDLEWARE, packages: [] },
  { files: ["opentelemetry/"], may: [...DOWN, "runtime/"], packages: [] },
  {
    files: ["internal/index.ts", "internal/redis.ts"],
    may: [...DOWN, "calls/", "stores/", "coordination/", "runtime/"],
    packages: [],
  },
  {
    files: ["internal/service.ts"],
    may: [
      ...DOWN,
      "calls/",
      "stores/",
      "runtime/",
      "middleware/core/response/denial-page.ts",
      "middleware/core/response/reset-time.ts",
    ],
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
      "middleware/core/response/denial-page.ts",
      "middleware/core/response/problem-details.ts",
      "middleware/core/response/rate-limit-headers.ts",
    ],
    packages: [],
  },
];
