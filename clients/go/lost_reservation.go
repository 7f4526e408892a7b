package tidegate

// This file ends a reservation whose answer was lost. The service may have granted it, or may do so later, as when it
// was frozen. So the client chooses the ID, and settles under it in the background:
//
//	the fallback has denied the request       with 0 units
//	it has allowed the request, and counts    when the caller settles, and with the same cost
//	it has allowed the request uncounted      with the estimate, which releases the permits
//
// If that settlement overtakes the reservation, the store keeps it for the reservation. So one answer to it is enough.

import (
	"encoding/json"
	"slices"
)

// maxTTLMs is the longest ttl of a reservation. The true one was in the lost answer.
const maxTTLMs = 86_400_000

// needsNewID reports whether a call is a reservation that only the client could settle after a lost answer.
func (call decisionCall) needsNewID() bool {
	hasID := func(request Request) bool { return request.ID != "" }
	return call.sentMethod() == methodReserve && !slices.ContainsFunc(call.requests, hasID)
}

// endLostReservation takes the fallback's reservation for the same call, which is nil after an error.
func (c *Client) endLostReservation(call decisionCall, receiver *endpoint, ofFallback *Reservation) {
	var bodies []callBody
	for _, request := range call.requests {
		bodies = append(bodies, requestBody(request))
	}
	requests, _ := json.Marshal(bodies) // the call has encoded them too

	lost := c.newServiceHold(call.requests, receiver, holdRef{ID: call.newID, Requests: requests, TTLMs: maxTTLMs})
	lost.isLost = true
	switch {
	case ofFallback == nil || !ofFallback.Allowed:
		lost.settleLater(Settlement{Used: Units(0)})
	case ofFallback.hold != nil:
		ofFallback.hold = linkedHold{hold: ofFallback.hold, lost: lost}
	default:
		lost.settleLater(Settlement{})
	}
}

// A linkedHold is a hold of the fallback that passes its settlement on to the lost reservation of the same call.
type linkedHold struct {
	hold
	lost *serviceHold
}

func (h linkedHold) settle(settlement Settlement) (Receipt, error) {
	h.lost.settleLater(settlement)
	return h.hold.settle(settlement)
}
