// "tidegate/nest" limits routes through a guard, which RateLimitModule provides and the decorator RateLimit()
// configures. This file runs the contract of all HTTP middlewares on both of Nest's platforms.

import {
  All,
  type ArgumentsHost,
  Catch,
  Controller,
  HttpException,
  Req,
  Res,
  UseGuards,
} from "@nestjs/common";
import { ExpressAdapter } from "@nestjs/platform-express";
import { FastifyAdapter } from "@nestjs/platform-fastify";
import type { Request, Response } from "express";
import { RateLimitGuard, RateLimitModule, type RateLimitOptions } from "tidegate/nest";
import { errorBody, listen, responseHeadersFor, seenInNode, translator } from "./adapter.ts";
import type { ServerOptions } from "./contract-setup.ts";
import { fastifyTrustOf } from "./contract-setup.ts";
import { testMiddleware } from "./middleware-contract.ts";
import { createApplication } from "./nest-application.ts";

/** The status with which the application answers a denial by itself. */
const CUSTOM_DENIAL = 418;

/** Turns the contract's options, which know no framework, into those for Nest. */
const optionsOf = translator<RateLimitOptions>({
  request: seenInNode,
  response: (_request, response) => ({
    status: response.statusCode,
    sent: (response.raw ?? response).writableFinished,
  }),
  answer(_request, decision) {
    throw new HttpException(decision.limitName, CUSTOM_DENIAL);
  },
  pass: (_request, _decision, next) => next(),
});

/** Answers with 418 for the custom denial above, and with 500 for other errors. */
class ErrorFilter {
  /** Nest selects a filter with `instanceof`. This one declines ordinary denials, which the default filter answers. */
  static [Symbol.hasInstance](error: unknown) {
    return !(error instanceof HttpException) || error.getStatus() === CUSTOM_DENIAL;
  }

  catch(error: unknown, host: ArgumentsHost) {
    const response = host.switchToHttp().getResponse<Response>();
    if (error instanceof HttpException) response.status(CUSTOM_DENIAL).send(error.message);
    else response.status(500).send(errorBody(error));
  }
}
// Decorators are applied as functions, since Node does not run their syntax.
Catch(ErrorFilter)(ErrorFilter);

/** Creates a controller that answers each request with its decision as JSON, and with the status from `answer`. */
function createCatchAllController(answer: Required<ServerOptions>["answer"]) {
  class Routes {
    async handle(request: Request, response: Response) {
      for (const [name, value] of Object.entries(responseHeadersFor(seenInNode(request)))) {
        response.header(name, value);
      }
      response
        .status(await answer(seenInNode(request)))
        .send(JSON.stringify(request.rateLimit ?? null));
    }
  }

  const { prototype } = Routes;
  Req()(prototype, "handle", 0);
  Res()(prototype, "handle", 1);
  All(["", ":path", ":path/:rest"])(prototype, "handle", { value: prototype.handle });
  Controller()(Routes);
  return Routes;
}

async function createGuard(
  module: ReturnType<typeof RateLimitModule.forRoot>,
): Promise<RateLimitGuard> {
  const app = await createApplication({ imports: [module] });
  return app.get(RateLimitGuard);
}

/** Starts the contract's server, whose `guards` are the options of the rate limits that each request must pass. */
async function serve(
  { guards, answer }: Required<ServerOptions>,
  platform: ExpressAdapter | FastifyAdapter,
) {
  const Routes = createCatchAllController(answer);

  const [first, ...others] = guards.map((guard) => RateLimitModule.forRoot(optionsOf(guard)));
  // An application imports the module once, so further guards come from other applications.
  for (const module of others) UseGuards(await createGuard(module))(Routes);

  const app = await createApplication({ imports: [first!], controllers: [Routes] }, platform);
  app.useGlobalFilters(new ErrorFilter());
  await app.init();
  if (platform instanceof FastifyAdapter) await platform.getInstance().ready();
  return listen(app.getHttpServer());
}

const problemType = "application/json; charset=utf-8";

testMiddleware({
  name: "Nest on Express",
  proxySetting: /"trust proxy"/,
  problemType,
  serve(options) {
    const platform = new ExpressAdapter();
    platform.set("trust proxy", options.trustProxy);
    return serve(options, platform);
  },
});

testMiddleware({
  name: "Nest on Fastify",
  proxySetting: /Fastify\(\{ trustProxy/,
  problemType,
  serve(options) {
    const trustProxy = fastifyTrustOf(options.trustProxy);
    return serve(options, new FastifyAdapter({ trustProxy }));
  },
});
