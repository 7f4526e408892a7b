// The tabs of docs/start/http.md add Tidegate to a project that the reader already has. These are such projects.

import { read } from "../../tidy/repository-files.ts";

/** Adds the version that this repository uses to the names of packages, for `npm install`. */
export function pinned(...names: string[]): string {
  const versionOf = (name: string) => JSON.parse(read(`node_modules/${name}/package.json`)).version;
  return names.map((name) => `${name}@${versionOf(name)}`).join(" ");
}

export const NEXT_PACKAGES = "next@16.5.3 react@19.3.1 react-dom@19.3.1";

export const NEST_PACKAGES = pinned("@nestjs/common", "@nestjs/core", "@nestjs/platform-express");

/** The rest of a Nest application, around the module that the page shows. */
export const NEST_MAIN = `
import { Controller, Get, Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { AppModule } from "./app.module.js";
@Controller() class Hello { @Get() hello() {} }
@Module({ imports: [AppModule], controllers: [Hello] }) class Root {}
await (await NestFactory.create(Root)).listen(process.env.PORT, "127.0.0.1");
`;

export const NUXT_FILES = {
  "package.json": '{ "type": "module", "dependencies": { "nuxt": "4.7.1" } }',
  "nuxt.config.js":
    'export default { devtools: false, routeRules: { "/catalog": { prerender: true } } };',
  "server/api/price.js": "export default defineEventHandler(() => 42);",
  "app/app.vue": `<script setup>const { data } = await useFetch("/api/price"); await $fetch("/api/price");</script>
    <template><h1>price: {{ data }}</h1></template>`,
};
