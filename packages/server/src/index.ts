// The entry point "tidegate-server".

export type { Logger } from "tidegate-control/base";
export { type Configuration, createConfiguration } from "./configuration.ts";
export type { Address } from "./net/listen-error.ts";
export { type Service, type ServicePorts, startService } from "./service.ts";
export type { LogLevel } from "./telemetry/telemetry-settings.ts";
