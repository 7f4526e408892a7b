package tidegate

// This file has the values that a middleware puts into the context of a request.

import "context"

type decisionKey struct{}

// FromContext returns the decision of the innermost middleware or interceptor that has counted the request.
func FromContext(ctx context.Context) (Decision, bool) {
	decision, ok := ctx.Value(decisionKey{}).(Decision)
	return decision, ok
}

func withDecision(ctx context.Context, decision Decision) context.Context {
	return context.WithValue(ctx, decisionKey{}, decision)
}

// A countKey marks the context of a request that a middleware has counted. Clients with the same URLs share counts.
type countKey struct{ urls, policy, key string }

// markCounted returns a context with a countKey. It warns if an outer middleware has left the same one.
func markCounted(ctx context.Context, client *Client, policy, key string) context.Context {
	mark := countKey{urls: client.urls, policy: policy, key: key}
	if ctx.Value(mark) != nil {
		client.log.WarnOnce(`The policy "` + policy + `" counted one request twice under the same key, ` +
			"so callers get half of its limit. The middleware is mounted twice on the path of that request, " +
			"for instance on the application and on a route: remove one of them, or give each its own policy.")
	}
	return context.WithValue(ctx, mark, true)
}
