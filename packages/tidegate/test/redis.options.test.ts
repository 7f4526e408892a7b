// redisStore() rejects invalid options at once, so these tests need no server. Each row has a title, the call, and the
// whole message of its error. Some values contain the password "hunter2", which no message may repeat.

import { redisStore } from "tidegate/redis";
import { type Rejected, testRejected, untyped } from "./support/rejected-options.ts";

const unknownClient = (got: string) =>
  `client must be an ioredis, redis or @upstash/redis client, got ${got}; for any other client, pass ` +
  "send instead";

const CONNECTIONS: Rejected[] = [
  [
    "redis without a connection",
    () => redisStore({}),
    "redisStore must be given one of url, client and send, got none",
  ],
  [
    "redis url and send",
    () => redisStore({ url: "redis://127.0.0.1", send: async () => 1 }),
    "redisStore must be given one of url, client and send, got url and send",
  ],
  [
    "redis send",
    () => redisStore({ send: untyped({ password: "hunter2" }) }),
    "send must be a function that takes a command and its arguments",
  ],
  [
    "redis send and replicas",
    () => redisStore({ send: async () => 1, replicas: 1 }),
    "replicas needs a client with one connection (send, Upstash, pools, Clusters and node-redis Sentinel clients may " +
      "use several); pass a url instead",
  ],
  [
    "redis client",
    () => redisStore({ client: untyped({ get() {} }) }),
    unknownClient("an object of class Object"),
  ],
  [
    "redis client with a password in it",
    () => redisStore({ client: untyped({ host: "127.0.0.1", password: "hunter2" }) }),
    unknownClient("an object of class Object"),
  ],
  [
    "redis client that is a URL",
    () => redisStore({ client: untyped("redis://:hunter2@127.0.0.1") }),
    unknownClient("a value of type string"),
  ],
];

const TLS: Rejected[] = [
  [
    "redis client and tls",
    () => redisStore({ client: untyped({}), tls: {} }),
    "tls must be left out with a client: it only applies when you pass a url",
  ],
  [
    "certificates without TLS",
    () => redisStore({ url: "redis://127.0.0.1", tls: { ca: "x" } }),
    "tls must be left out unless the url starts with rediss://, got a url without TLS",
  ],
  [
    "a certificate without its key",
    () => redisStore({ url: "rediss://127.0.0.1", tls: { cert: "x" } }),
    "tls must have cert and key, or neither, got only cert",
  ],
  ...[{ ca: "ca.pem" }, { cert: "cert.pem", key: "key.pem" }].map(
    (tls): Rejected => [
      `names of certificate files: ${Object.keys(tls)}`,
      () => redisStore({ url: "rediss://127.0.0.1", tls }),
      'tls must have certificates and keys as PEM strings, such as readFileSync("ca.pem", "utf8") ' +
        "(error:0480006C:PEM routines::no start line)",
    ],
  ),
];

const SETTINGS: Rejected[] = [
  [
    "redis prefix",
    () => redisStore({ url: "redis://127.0.0.1", prefix: "{a}" }),
    'prefix must be 1 to 64 letters, digits, ".", ":", "_" or "-", got "{a}"',
  ],
  [
    "redis replicas",
    () => redisStore({ url: "redis://127.0.0.1", replicas: 0 }),
    "replicas must be a positive integer, got 0",
  ],
  [
    "redis batch",
    () => redisStore({ url: "redis://127.0.0.1", maxBatch: 0 }),
    "maxBatch must be a positive integer, got 0",
  ],
];

testRejected([...CONNECTIONS, ...TLS, ...SETTINGS]);
