package tidegate

// A fake service for the tests of the send window. It runs on the fake clock of synctest.

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Results of "reserve".
const (
	allowedWithRoom = `{"allowed":true,"id":"a","ttlMs":60000,"room":[{"jobs":256,"gapUs":0}]}`
	longDenial      = `{"allowed":false,"retryAfterMs":60000}`
)

// A scriptedService delays each call of "reserve" until the test answers it.
type scriptedService struct {
	client *Client
	ctx    context.Context
	cancel []context.CancelFunc // by job

	mu       sync.Mutex
	inFlight []delayedCall // in the order of the jobs
	started  []int         // the numbers of the jobs that were allowed
	ended    int           // jobs whose Schedule has returned
	settled  int           // settlements received
}

type delayedCall struct {
	jobArrival time.Time
	result     chan string
}

// withJobs runs a test with equal jobs, which are numbered from 0 in the order of their arrival.
func withJobs(t *testing.T, count int, test func(*testing.T, *scriptedService)) {
	synctest.Test(t, func(t *testing.T) {
		client := newTestClient(t, time.Minute, "http://a")
		s := &scriptedService{client: client, ctx: t.Context()}
		serveOverPipes(client, s.serve)
		for range count {
			s.schedule(Units(1))
		}

		test(t, s)

		// synctest requires that all goroutines end.
		for _, cancel := range s.cancel {
			cancel()
		}
		synctest.Wait()
		s.answerAll(longDenial)
	})
}

// serve returns the result of a request's only call. For a reserve, it blocks until the test has given one.
func (s *scriptedService) serve(body []byte) string {
	var batch struct {
		Calls []struct {
			Method method
			Body   struct{ Waiter waiterHint }
		}
	}
	_ = json.Unmarshal(body, &batch)
	call := batch.Calls[0]

	if call.Method == methodSettle {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.settled++
		return `{"settled":true}`
	}
	return <-s.delay(call.Body.Waiter)
}

// delay adds a call to those in flight, and returns the channel of its result.
func (s *scriptedService) delay(hint waiterHint) <-chan string {
	waited := time.Duration(hint.WaitedMs * float64(time.Millisecond))
	call := delayedCall{jobArrival: time.Now().Add(-waited), result: make(chan string, 1)}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight = append(s.inFlight, call)
	// Calls that are sent at the same instant arrive in any order.
	slices.SortFunc(s.inFlight, func(a, b delayedCall) int { return a.jobArrival.Compare(b.jobArrival) })
	return call.result
}

// schedule starts the next job.
func (s *scriptedService) schedule(cost Cost) {
	ctx, cancel := context.WithCancel(s.ctx)
	number := len(s.cancel)
	s.cancel = append(s.cancel, cancel)
	go func() {
		turn, err := s.client.Schedule(ctx, Never, Request{Policy: "mail", Key: "smtp", Cost: cost})
		s.mu.Lock()
		defer s.mu.Unlock()
		s.ended++
		if err == nil && turn.Allowed {
			s.started = append(s.started, number)
		}
	}()
	time.Sleep(time.Millisecond) // so that each job has a different age
}

// cancelJob ends the context of a job, and waits for the effects.
func (s *scriptedService) cancelJob(number int) {
	s.cancel[number]()
	synctest.Wait()
}

// The first two calls in flight, as arguments of answer.
const (
	oldestCall = 0
	secondCall = 1
)

// answer ends a call in flight. The calls are indexed by the age of their jobs.
func (s *scriptedService) answer(index int, result string) {
	s.mu.Lock()
	s.inFlight[index].result <- result
	s.inFlight = slices.Delete(s.inFlight, index, index+1)
	s.mu.Unlock()
	synctest.Wait()
}

// answerAll is one round trip. It returns the number of its calls.
func (s *scriptedService) answerAll(result string) int {
	count := s.callsInFlight()
	for range count {
		s.answer(oldestCall, result)
	}
	return count
}

func (s *scriptedService) callsInFlight() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.inFlight)
}

// openWindow starts jobs 0 and 1. The calls of jobs 2 and 3 are then in flight.
func (s *scriptedService) openWindow() {
	s.answerAll(allowedWithRoom)
	s.answerAll(allowedWithRoom)
}
