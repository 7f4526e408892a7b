package tidegate_test

import (
	"fmt"
	"testing"

	"tidegate"
	"tidegate/internal/assert"
)

func TestWrongOptionsAreNamed(t *testing.T) {
	urls := []string{"http://127.0.0.1:8080"}
	tests := []struct {
		name      string
		options   tidegate.Options
		wantError string
	}{
		{
			name:      "a URL without a scheme",
			options:   tidegate.Options{URLs: []string{"127.0.0.1:8080"}},
			wantError: "URLs must",
		},
		{
			name:      "a token with a newline",
			options:   tidegate.Options{URLs: urls, Token: "secret\n"},
			wantError: "Token must",
		},
		{
			name:      "a variable that was not expanded",
			options:   tidegate.Options{URLs: urls, Token: "${TOKEN}"},
			wantError: "has a placeholder",
		},
		{
			name:      "a timeout without a unit",
			options:   tidegate.Options{URLs: urls, Timeout: 250},
			wantError: "Timeout must",
		},
		{
			name:      "an unknown failure mode",
			options:   tidegate.Options{URLs: urls, OnServiceFailure: "closed"},
			wantError: "OnServiceFailure must",
		},
		{
			name:      "a negative number of clients",
			options:   tidegate.Options{URLs: urls, ExpectedClients: -1},
			wantError: "ExpectedClients must",
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			_, err := tidegate.New(test.options)

			assert.Contains(t, "error", fmt.Sprint(err), test.wantError)
		})
	}
}

func TestWrongMiddlewareOptionsAreNamed(t *testing.T) {
	tests := []struct {
		name      string
		options   tidegate.MiddlewareOptions
		wantPanic string
	}{
		{
			name:      "no policy",
			options:   tidegate.MiddlewareOptions{},
			wantPanic: "Policy must",
		},
		{
			name:      "a negative number of proxies",
			options:   tidegate.MiddlewareOptions{Policy: "api", TrustProxy: -1},
			wantPanic: "TrustProxy must",
		},
		{
			name:      "a prefix that is longer than an address",
			options:   tidegate.MiddlewareOptions{Policy: "api", IPv6Prefix: 129},
			wantPanic: "IPv6Prefix must",
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			recovered := panicOf(func() { new(tidegate.Client).Middleware(test.options) })

			assert.Contains(t, "panic", fmt.Sprint(recovered), test.wantPanic)
		})
	}
}

// panicOf returns the value with which f panics, or nil.
func panicOf(f func()) (recovered any) {
	defer func() { recovered = recover() }()
	f()
	return nil
}
