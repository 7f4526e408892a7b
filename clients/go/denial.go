package tidegate

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"strings"
)

const denialPage = `<!doctype html><html lang="en"><meta name="viewport" content="width=device-width">` +
	`<title>%[1]s</title><h1>%[1]s</h1></html>`

// writeDenial sends a page to a browser, and problem details to other clients.
func writeDenial(w http.ResponseWriter, r *http.Request) {
	decision, _ := FromContext(r.Context())
	if accept := r.Header.Get("Accept"); strings.Contains(accept, "text/html") && !strings.Contains(accept, "json") {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.WriteHeader(decision.Denial.Status)
		_, _ = fmt.Fprintf(w, denialPage, denialMessage(decision))
		return
	}
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(decision.Denial.Status)
	_ = json.NewEncoder(w).Encode(decision.Denial)
}

var waitUnits = []struct {
	name    string
	seconds float64
}{{"days", 86400}, {"hours", 3600}, {"minutes", 60}, {"seconds", 1}}

func denialMessage(decision Decision) string {
	if decision.RetryAfter == Never {
		return "This request is not allowed. Waiting does not help."
	}
	reason := "Too many requests"
	if decision.Denial.Status != http.StatusTooManyRequests {
		reason = "The service is unavailable"
	}
	seconds := math.Ceil(decision.RetryAfter.Seconds())
	for _, unit := range waitUnits {
		if seconds >= 2*unit.seconds {
			return fmt.Sprintf("%s. Try again in %.0f %s.", reason, math.Ceil(seconds/unit.seconds), unit.name)
		}
	}
	return reason + ". Try again in 1 second."
}
