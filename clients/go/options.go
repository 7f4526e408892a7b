package tidegate

import (
	"cmp"
	"crypto/tls"
	"log/slog"
	"regexp"
	"slices"
	"time"
)

// Options configure a [Client]. Only URLs is required.
type Options struct {
	URLs             []string      // HTTP ports of the service; calls go to the first that is available
	Token            string        // a token of the service
	TLS              *tls.Config   // for a private authority or a client certificate
	Timeout          time.Duration // how long the service may be silent; default 250 ms
	OnServiceFailure FailureMode   // replaces the onStoreFailure of all policies
	ExpectedClients  int           // Share divides each limit by this number; default 1
	Logger           *slog.Logger  // default slog.Default()
}

// A FailureMode says how requests are decided during an outage.
type FailureMode string

// The values of a policy's onStoreFailure.
const (
	Allow FailureMode = "allow"
	Deny  FailureMode = "deny"
	Local FailureMode = "local" // counts the whole limit in the memory of the process
	Share FailureMode = "share" // the same, with the limit divided by ExpectedClients
)

const defaultTimeout = 250 * time.Millisecond

var (
	validURL   = regexp.MustCompile(`^https?://[^?#@\s]+$`)
	validToken = regexp.MustCompile(`^[!-~]*$`)

	// placeholder matches a variable that no program has expanded. A random token may well contain "${x}".
	placeholder = regexp.MustCompile(`^\$(\{.+\}|\(.+\)|[A-Z\d]+_[A-Z\d_]{3,})$` + // ${name}, $(name) or $SOME_NAME
		`|^\{\{.+\}\}$` + // {{name}}
		`|\$[{(][A-Z][A-Z\d_]{2,}(:[-?].*)?[})]`) // ${NAME} or ${NAME:-default}, anywhere
)

func (o Options) withDefaults() Options {
	o.Timeout = cmp.Or(o.Timeout, defaultTimeout)
	o.ExpectedClients = cmp.Or(o.ExpectedClients, 1)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return o
}

func (o Options) validate() error {
	isInvalidURL := func(url string) bool { return !validURL.MatchString(url) }

	switch {
	case len(o.URLs) == 0 || slices.ContainsFunc(o.URLs, isInvalidURL):
		return invalidf(`URLs must look like "http://127.0.0.1:8080", without a user or a query`)
	case placeholder.MatchString(o.Token):
		return invalidf(`Token has a placeholder such as ${NAME}; pass the token itself, such as os.Getenv("NAME")`)
	case !validToken.MatchString(o.Token):
		return invalidf("Token must be printable ASCII without spaces; check for a trailing newline")
	case o.Timeout < time.Millisecond || o.Timeout > time.Minute:
		return invalidf("Timeout must be from 1ms to 1m, got %v", o.Timeout)
	case !slices.Contains([]FailureMode{"", Allow, Deny, Local, Share}, o.OnServiceFailure):
		return invalidf("OnServiceFailure must be Allow, Deny, Local or Share, got %q", o.OnServiceFailure)
	case o.ExpectedClients < 1:
		return invalidf("ExpectedClients must be at least 1, got %d", o.ExpectedClients)
	}
	return nil
}
