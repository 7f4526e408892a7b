// Lets the build of an application find ioredis, so that it is bundled or deployed with the application. Bundlers and
// file tracers overlook `createRequire`, and many also overlook `require` in an ES module, so this file is CommonJS.
// A static import is no alternative: it would fail for users of other Redis clients.

// Rollup without its plugin for CommonJS takes this file for an ES module, which has no `exports`.
if (typeof exports === "object") {
  exports.tryRequire = () => {
    // The call must stand within `try`, or bundling would fail if ioredis is not installed.
    try {
      return { ioredis: require("ioredis") };
    } catch (error) {
      return { error };
    }
  };
}
