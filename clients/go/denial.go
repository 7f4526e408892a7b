package tidegate

import (
	"encoding/json"
	"fmt"
	"html"
	"math"
	"net/http"
	"strings"
	"time"
)

const denialPage = `<!doctype html><html lang="en"><meta name="viewport" content="width=device-width">` +
	`<title>%[1]s</title><h1>%[1]s</h1></html>`

// writeDenial sends a page to a browser, and problem details to other clients.
func writeDenial(w http.ResponseWriter, r *http.Request) {
	decision, _ := FromContext(r.Context())
	accept := r.Header.Get("Accept")

	if strings.Contains(accept, "text/html") && !strings.Contains(accept, "json") {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.WriteHeader(decision.Denial.Status)
		_, _ = fmt.Fprintf(w, denialPage, denialMessage(decision))
		return
	}

	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(decision.Denial.Status)
	_ = json.NewEncoder(w).Encode(decision.Denial)
}

func denialMessage(decision Decision) string {
	if decision.RetryAfter == Never {
		return "This request is not allowed. Retrying will not help."
	}
	if decision.Denial.Status == http.StatusTooManyRequests {
		return html.EscapeString(decision.Denial.Detail)
	}
	return "The service is unavailable. " + retryAdvice(decision.RetryAfter)
}

var waitUnits = []struct {
	name    string
	seconds float64
}{
	{"days", 86_400},
	{"hours", 3_600},
	{"minutes", 60},
	{"seconds", 1},
}

// retryAdvice returns a sentence for people. It rounds a long wait up to minutes, hours or days.
func retryAdvice(wait time.Duration) string {
	if wait > maxHeaderWait {
		// One response must not name two waits.
		return fmt.Sprintf("Try again in more than %.0f days.", maxHeaderWait.Hours()/24)
	}

	seconds := math.Ceil(wait.Seconds())
	for _, unit := range waitUnits {
		if seconds >= 2*unit.seconds {
			return fmt.Sprintf("Try again in %.0f %s.", math.Ceil(seconds/unit.seconds), unit.name)
		}
	}
	return "Try again in 1 second."
}
