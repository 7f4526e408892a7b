// The Express middleware. testMiddleware() runs the contract that all frameworks share. The other tests cover what only
// Express has, above all an earlier middleware that has begun the response or lost the client. The policies are:
//
//   login    2 units in a fixed window of a minute
//   mail     one request a second, and a queue of 2
//   exports  2 permits, with a ttl of 30 s
// Needs its own process: it listens for warnings of the process.

import assert from "node:assert/strict";
import { once } from "node:events";
import { get as httpGet } from "node:http";
import { connect } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import express from "express";
import { createLimiter, fixedWindow } from "tidegate";
import { clientIp, rateLimit } from "tidegate/express";
import { InMemory, wrapStore } from "tidegate/internal";
import { closeAfterTest } from "tidegate-test-support/close-after-test";
import { asShared } from "tidegate-test-support/stores";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { describe, it } from "vitest";
import { createManualClock } from "../support/manual-clock.ts";
import { createSetup } from "./contract-setup.ts";
import { answerError, EXPRESS } from "./express-adapter.ts";
import { createTestLimiter, serve } from "./express-setup.ts";
import { testMiddleware } from "./middleware-contract.ts";
import { watchChanges } from "./until.ts";

/** More than "login" ever allows, so that the first request is already denied. */
const EXCESSIVE_COST = 3;

testMiddleware(EXPRESS);

describe("rateLimit on Express", () => {
  it("a key function can fall back to the client's IP address, with the middleware's prefix", async () => {
    const application = express();
    application.set("trust proxy", 1);
    application.use(
      rateLimit({
        limiter: createTestLimiter(),
        policy: "api",
        ipv6Prefix: 48,
        key: (req) => req.get("x-user") ?? clientIp(req),
      }),
    );
    application.use((req, res) => void res.send(req.rateLimit?.key));
    const url = await serve(application);
    const headers = { "x-forwarded-for": "2001:db8:1:2::3" };

    const anonymous = await fetch(url, { headers });
    assert.equal(await anonymous.text(), "2001:db8:1::/48");

    const signedIn = await fetch(url, { headers: { ...headers, "x-user": "ada" } });
    assert.equal(await signedIn.text(), "ada");
  });

  it("clientIp uses /64 outside a middleware", async () => {
    const application = express();
    application.set("trust proxy", 1);
    application.use((req, res) => void res.send(clientIp(req)));
    const url = await serve(application);
    const headers = { "x-forwarded-for": "2001:db8:1:2::3" };

    assert.equal(await (await fetch(url, { headers })).text(), "2001:db8:1:2::/64");
  });

  it("counts the last public address behind a Unix socket, if a function trusts everybody", async (t) => {
    const application = express().set("trust proxy", () => true);
    application.use((req, res) => void res.send(clientIp(req)));
    const socketPath = join(temporaryFolder("express"), "socket");
    const server = application.listen(socketPath);
    t.onTestFinished(() => server.close().closeAllConnections());
    await once(server, "listening");

    const headers = { "x-forwarded-for": "203.0.113.9, 192.0.2.1, 10.0.0.1" };
    const [response] = await once(httpGet({ socketPath, headers }), "response");

    assert.equal(await text(response), "192.0.2.1");
  });

  it("emits a process warning by default", async () => {
    const application = express();
    application.set("trust proxy", 0);
    application.use(rateLimit({ limiter: createTestLimiter(), policy: "api" }));
    application.use((_req, res) => void res.send("ok"));
    const url = await serve(application);

    const warned = once(process, "warning");
    await fetch(url, { headers: { "x-forwarded-for": "192.0.2.1" } });
    const [warning] = (await warned) as [Error & { code?: string }];

    assert.equal(warning.name, "TidegateWarning");
    assert.equal(warning.code, "TIDEGATE_FORWARDED_FOR_IGNORED");
  });
});

describe("rateLimit on Express, after the response has begun", () => {
  it("handles a response that was already sent, and does not call the handler after a denial", async () => {
    const limiter = createTestLimiter();
    let handled = 0;
    // Long enough that most of it is still to be sent when the denial comes.
    const longBody = "early".repeat(2_000_000);
    const application = express();
    application.use((_req, res, next) => {
      res.send(longBody);
      next();
    });
    application.use(rateLimit({ limiter, policy: "login", key: () => "k" }));
    application.use(() => {
      handled += 1;
    });
    const url = await serve(application);

    for (let count = 0; count < 4; count += 1) {
      const response = await fetch(url);
      assert.equal(response.status, 200);
      // Not assert.equal(), whose message would compare ten megabytes.
      assert.ok((await response.text()) === longBody);
    }

    const { remaining } = await limiter.peek({ policy: "login", key: "k" });
    assert.equal(remaining, 0);
    assert.equal(handled, 2);
  });

  it("waits for turns and permits even if the response was already sent", async () => {
    const { limiter, timer } = createSetup();
    const handlerCalls = watchChanges();
    let handled = 0;
    const application = express();
    application.use((_req, res, next) => {
      res.send("accepted");
      res.once("close", next);
    });
    application.use(rateLimit({ limiter, policy: "mail", key: () => "k" }));
    application.use(rateLimit({ limiter, policy: "exports", key: () => "k" }));
    application.use(() => {
      handled += 1;
      handlerCalls.tell();
    });
    const url = await serve(application);

    await (await fetch(url)).text();
    await handlerCalls.until(() => handled === 1);

    // The second request must wait a second for its turn under "mail".
    await (await fetch(url)).text();
    await timer.untilWaiting(1);
    await timer.advanceMs(1_000);
    await handlerCalls.until(() => handled === 2);

    const { remaining } = await limiter.peek({ policy: "exports", key: "k" });
    assert.equal(remaining, 2, "no permit stays held for a response that has already ended");
  });

  it("aborts a partly sent response on a denial", async () => {
    const application = express();
    application.use((_req, res, next) => {
      res.write("half");
      next();
    });
    application.use(
      rateLimit({
        limiter: createTestLimiter(),
        policy: "login",
        key: () => "k",
        cost: EXCESSIVE_COST,
      }),
    );
    application.use((_req, res) => void res.end(" and half"));
    const url = await serve(application);

    await assert.rejects(async () => (await fetch(url)).text());
  });
});

/** Creates a limiter of one unit a minute, whose store answers no check until `answerChecks()` is called. */
function createLimiterWithHeldChecks() {
  const memory = new InMemory({ clock: createManualClock() });
  const checkArrived = Promise.withResolvers<void>();
  const mayAnswer = Promise.withResolvers<void>();
  const limiter = closeAfterTest(
    createLimiter({
      store: wrapStore(
        asShared({
          peek: (part) => memory.peek(part),
          async check(part) {
            checkArrived.resolve();
            await mayAnswer.promise;
            return memory.check(part);
          },
          ping() {},
          run: () => assert.fail("only checks are asked for"),
          attach() {},
          detach() {},
        }),
      ),
      policies: { api: { limits: [fixedWindow({ limit: 1, window: "1m" })] } },
    }),
  );
  return { limiter, checkArrived: checkArrived.promise, answerChecks: () => mayAnswer.resolve() };
}

describe("rateLimit on Express, after the client has left", () => {
  it("neither answers nor calls the handler if the client has disconnected and has no address", async () => {
    const limiter = createTestLimiter();
    const errors: unknown[] = [];
    let handled = 0;
    const application = express();
    const middlewareHasRun = Promise.withResolvers<void>();
    application.use((req, _res, next) => {
      // Like an earlier middleware that waits, for example for a session, while the client disconnects.
      req.socket.once("close", () => {
        next();

        // By the next turn of the event loop, the middleware has dealt with the request.
        setImmediate(() => middlewareHasRun.resolve());
      });
    });
    application.use(rateLimit({ limiter, policy: "api" }));
    application.use(() => {
      handled += 1;
    });
    const recordError: express.ErrorRequestHandler = (error, _req, _res, next) => {
      errors.push(error);
      next(error);
    };
    application.use(recordError);
    const url = new URL(await serve(application));

    const socket = connect(Number(url.port), url.hostname);
    await once(socket, "connect");
    socket.write("GET / HTTP/1.1\r\nHost: x\r\n\r\n");
    await once(socket.end(), "close");
    await middlewareHasRun.promise;

    assert.equal(handled, 0);
    assert.deepEqual(errors, []);
  });

  it("does not crash if the client disconnects while the store decides", async () => {
    const { limiter, checkArrived, answerChecks } = createLimiterWithHeldChecks();
    const application = express();
    application.use(rateLimit({ limiter, policy: "api", key: () => "k", cost: 2 }));
    application.use(() => assert.fail("a denied request was handled"));
    application.use(answerError);
    const url = await serve(application);

    const abort = new AbortController();
    const asked = fetch(url, { signal: abort.signal });
    await checkArrived;
    abort.abort();
    await assert.rejects(asked, { name: "AbortError" });
    answerChecks();

    assert.equal((await fetch(url)).status, 429);
  });
});
