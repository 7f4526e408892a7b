// Express, in the terms of the middleware contract.

import express, { type ErrorRequestHandler } from "express";
import { type RateLimitOptions, rateLimit } from "tidegate/express";
import { errorBody, listen, responseHeadersFor, seenInNode, translator } from "./adapter.ts";
import type { MiddlewareAdapter } from "./contract-setup.ts";

const optionsOf = translator<RateLimitOptions>({
  request: seenInNode,
  response: (_req, res) => ({ status: res.statusCode, sent: res.writableFinished }),
  answer: (_req, res, decision) => res.status(418).send(decision.limitName),
  pass: (_req, _res, _decision, next) => next(),
});

export const EXPRESS: MiddlewareAdapter = {
  name: "Express",
  proxySetting: /"trust proxy"/,
  serve({ guards, answer, trustProxy }) {
    const app = express().set("trust proxy", trustProxy);
    for (const guard of guards) app.use(rateLimit(optionsOf(guard)));
    app.use((req, res, next) => {
      res.set(responseHeadersFor(seenInNode(req)));
      Promise.resolve(answer(seenInNode(req))).then(
        (status) => res.status(status).json(req.rateLimit ?? null),
        next,
      );
    });
    return listen(app.use(answerError));
  },
};

/** Answers errors as the contract expects. */
export const answerError: ErrorRequestHandler = (error, _req, res, _next) => {
  res.status(500).json(errorBody(error));
};
