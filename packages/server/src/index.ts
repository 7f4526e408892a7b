// The entry point "tidegate-server". Its exports are experimental: see docs/compatibility.md.

export type { Logger } from "tidegate-control/base";
export { type Configuration, createConfiguration } from "./configuration.ts";
export type { Address } from "./net/listen-error.ts";
export { type Service, type ServicePorts, startService } from "./service.ts";
export type { LogLevel } from "./telemetry/telemetry-settings.ts";
