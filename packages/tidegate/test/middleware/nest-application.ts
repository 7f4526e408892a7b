// Builds Nest applications without the syntax of decorators, which Node cannot run.

import "reflect-metadata";
import { Controller, Get, Module, type ModuleMetadata, Req, type Type } from "@nestjs/common";
import { type AbstractHttpAdapter, NestFactory } from "@nestjs/core";
import { ExpressAdapter } from "@nestjs/platform-express";

/** Creates a controller with a GET route for each name. A route returns `request.rateLimit`. */
export function createController(
  routes: Record<string, MethodDecorator[]>,
  ...decorators: ClassDecorator[]
): Type {
  class Routes {}
  for (const [name, own] of Object.entries(routes)) {
    const descriptor = { value: (request: { rateLimit?: object }) => request.rateLimit ?? {} };
    Object.defineProperty(descriptor.value, "name", { value: name });
    Object.defineProperty(Routes.prototype, name, descriptor);
    Req()(Routes.prototype, name, 0);
    for (const decorate of [Get(name), ...own]) decorate(Routes.prototype, name, descriptor);
  }
  for (const decorate of [Controller(), ...decorators]) decorate(Routes);
  return Routes;
}

/** Creates a silent application from one module. */
export function createApplication(
  metadata: ModuleMetadata,
  platform: AbstractHttpAdapter = new ExpressAdapter(),
) {
  class Root {}
  Module(metadata)(Root);
  return NestFactory.create(Root, platform, { logger: false, abortOnError: false });
}
