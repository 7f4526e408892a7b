// A plugin for the library's build. The Redis store imports Node's modules for TLS and sockets, but an
// application with its own client may never use them. Loading them took a third of a cold start with Upstash. So the
// store gets stand-ins, which load their module at the first call.

/** The functions and classes that the store imports. If it imports another name, the build fails. */
const LAZY_EXPORTS = {
  "node:crypto": { functions: [], classes: ["X509Certificate"] },
  "node:net": { functions: ["connect", "isIP"], classes: [] },
  "node:tls": { functions: ["checkServerIdentity", "connect", "createSecureContext"], classes: [] },
};
const IN_REDIS_STORE = /src.stores.redis.(?!.*\.d\.ts$)/;
/** It begins with a sign that no package has, so that the stand-in is bundled. */
const PREFIX = "~lazy/";

export const loadBuiltinsOnUse = {
  name: "load-builtins-on-use",

  // The bundler would not ask a plugin about "node:tls", because that is external. So the import gets another name.
  transform(code, id) {
    if (!IN_REDIS_STORE.test(id)) return null;

    const rename = (source, specifier) =>
      specifier in LAZY_EXPORTS ? `from "${PREFIX}${specifier}"` : source;
    return code.replaceAll(/from "(node:\w+)"/g, rename);
  },

  resolveId: (specifier) => (specifier.startsWith(PREFIX) ? specifier : null),

  load(id) {
    if (!id.startsWith(PREFIX)) return null;

    const specifier = id.slice(PREFIX.length);
    const { functions, classes } = LAZY_EXPORTS[specifier];
    const module = `globalThis.process.getBuiltinModule("${specifier}")`;
    const standIn = (name, call) => `export function ${name}(...args) { return ${call}(...args); }`;

    // If a function returns an object, `new` returns that object.
    return [
      ...functions.map((name) => standIn(name, `${module}.${name}`)),
      ...classes.map((name) => standIn(name, `new (${module}.${name})`)),
    ].join("\n");
  },
};
