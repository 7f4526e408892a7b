// Without this, the route handlers of `next dev` miss the edits of a file that proxy.js imports too.
export default { experimental: { turbopackServerFastRefresh: false } };
