package tidegate

// Jobs that call at once, with a service whose answers the test gives one by one.

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tidegate/internal/assert"
)

const (
	roomyPermit = `{"allowed":true,"id":"a","ttlMs":60000,"room":[{"jobs":256,"gapUs":0}]}`
	longDenial  = `{"allowed":false,"retryAfterMs":60000}`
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
		client.remote.transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			go s.serve(far)
			return near, nil
		}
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

// serve handles one request, which has one call.
func (s *scriptedService) serve(conn net.Conn) {
	defer conn.Close()
	request, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil {
		return
	}
	var batch struct {
		Calls []struct {
			Method string
			Body   struct{ Waiter waiterHint }
		}
	}
	body, _ := io.ReadAll(request.Body)
	_ = json.Unmarshal(body, &batch)

	result := make(chan string, 1)
	s.mu.Lock()
	if batch.Calls[0].Method == "settle" {
		s.settled++
		result <- `{"settled":true}`
	} else {
		// Calls that are sent at the same instant get here in any order.
		waited := time.Duration(batch.Calls[0].Body.Waiter.WaitedMs * float64(time.Millisecond))
		s.inFlight = append(s.inFlight, delayedCall{jobArrival: time.Now().Add(-waited), result: result})
		slices.SortFunc(s.inFlight, func(a, b delayedCall) int { return a.jobArrival.Compare(b.jobArrival) })
	}
	s.mu.Unlock()
	fmt.Fprintf(conn, "HTTP/1.0 200 OK\r\n\r\n"+`{"answers":[{"result":%s}]}`, <-result)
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

// answer ends a call in flight. Index 0 is that of the oldest job.
func (s *scriptedService) answer(index int, result string) {
	s.mu.Lock()
	s.inFlight[index].result <- result
	s.inFlight = slices.Delete(s.inFlight, index, index+1)
	s.mu.Unlock()
	synctest.Wait()
}

// answerAll is one round trip. It returns the number of its calls.
func (s *scriptedService) answerAll(result string) int {
	count := s.calls()
	for range count {
		s.answer(0, result)
	}
	return count
}

func (s *scriptedService) calls() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.inFlight)
}

// openWindow starts jobs 0 and 1. The calls of jobs 2 and 3 are then in flight.
func (s *scriptedService) openWindow() {
	s.answerAll(roomyPermit)
	s.answerAll(roomyPermit)
}

func TestTheWindowDoublesUpToTheCallsThatAClientHasInFlight(t *testing.T) {
	withJobs(t, 260, func(t *testing.T, s *scriptedService) {
		var rounds []int
		for s.calls() > 0 {
			rounds = append(rounds, s.answerAll(roomyPermit))
		}
		assert.EqualSlices(t, "calls", rounds, []int{1, 1, 2, 4, 8, 16, 32, 64, 64, 64, 4})
	})
}

func TestTheWindowGrowsSlowlyAfterAnOvershoot(t *testing.T) {
	withJobs(t, 60, func(t *testing.T, s *scriptedService) {
		s.openWindow()
		s.answerAll(longDenial)
		time.Sleep(time.Second)
		synctest.Wait()
		for range 5 {
			s.answerAll(roomyPermit)
		}
		if calls := s.calls(); calls < 2 || calls > 5 {
			t.Errorf("calls = %d, want 2 to 5", calls)
		}
	})
}

func TestAJobTakesItsAnswerOnlyAfterOlderJobs(t *testing.T) {
	withJobs(t, 3, func(t *testing.T, s *scriptedService) {
		s.schedule(Units(2))
		s.openWindow()
		s.answer(1, roomyPermit)
		assert.EqualSlices(t, "started", s.started, []int{0, 1})

		s.cancel[2]()
		synctest.Wait()
		assert.EqualSlices(t, "started", s.started, []int{0, 1, 3})
	})
}

func TestJobsCallOneByOneWithoutRoom(t *testing.T) {
	for _, result := range []string{`{"allowed":true}`, `{"allowed":true,"room":[{"jobs":1,"gapUs":0}]}`} {
		withJobs(t, 5, func(t *testing.T, s *scriptedService) {
			for range 5 {
				assert.Equal(t, "calls", s.answerAll(result), 1)
			}
		})
	}
}

func TestSmallJobsDoNotPassOneThatTheRoomCannotHold(t *testing.T) {
	withJobs(t, 3, func(t *testing.T, s *scriptedService) {
		s.schedule(Units(1_000))
		s.schedule(Units(1))
		s.openWindow()
		assert.Equal(t, "calls", s.calls(), 1)
	})
}

func TestCallsKeepTheGapOfALeakyBucket(t *testing.T) {
	const paced = `{"allowed":true,"room":[{"jobs":10,"gapUs":2500}]}`
	withJobs(t, 5, func(t *testing.T, s *scriptedService) {
		s.answerAll(paced)
		s.answerAll(paced)
		time.Sleep(2499 * time.Microsecond)
		synctest.Wait()
		assert.Equal(t, "calls before the gap", s.calls(), 1)

		time.Sleep(time.Microsecond)
		synctest.Wait()
		assert.Equal(t, "calls after the gap", s.calls(), 2)
	})
}

func TestTheOlderJobStartsIfOnlyTheCallOfTheYoungerIsAllowed(t *testing.T) {
	withJobs(t, 6, func(t *testing.T, s *scriptedService) {
		s.openWindow()
		s.answer(0, longDenial)
		s.answer(0, roomyPermit)
		assert.EqualSlices(t, "started", s.started, []int{0, 1, 2})
	})
}

func TestACancelledJobPassesOnTheAnswerThatItWasGiven(t *testing.T) {
	withJobs(t, 4, func(t *testing.T, s *scriptedService) {
		s.openWindow()
		s.answer(1, roomyPermit)
		s.cancel[2]()
		synctest.Wait()
		assert.EqualSlices(t, "started", s.started, []int{0, 1, 3})

		s.answer(0, roomyPermit)
		assert.Equal(t, "settled", s.settled, 1)
	})
}

func TestTheAnswerForACancelledJobIsSettled(t *testing.T) {
	withJobs(t, 4, func(t *testing.T, s *scriptedService) {
		s.openWindow()
		s.answer(1, roomyPermit)
		s.cancel[3]()
		synctest.Wait()
		s.answer(0, roomyPermit)
		assert.EqualSlices(t, "started", s.started, []int{0, 1, 2})
		assert.Equal(t, "settled", s.settled, 1)
	})
}

func TestCloseSettlesAnswersThatWereHandedOverOrInFlight(t *testing.T) {
	withJobs(t, 6, func(t *testing.T, s *scriptedService) {
		s.openWindow()
		s.answer(1, roomyPermit)
		var closing sync.WaitGroup
		closing.Go(func() { s.client.Close(s.ctx) })
		synctest.Wait()
		late := s.answerAll(roomyPermit)
		closing.Wait()

		assert.EqualSlices(t, "started", s.started, []int{0, 1})
		assert.Equal(t, "ended", s.ended, 6)
		assert.Equal(t, "settled", s.settled, 1+late)
	})
}

func TestRelativeCost(t *testing.T) {
	for _, test := range []struct {
		cost, measured Cost
		want           float64
	}{
		{nil, nil, 1},
		{Units(3), nil, 3},
		{Units(1), Units(4), 1},
		{Units(1), Units(0), math.Inf(1)},
		{ByUnit{"tokens": 3_000, "images": 2}, ByUnit{"tokens": 100, "images": 1}, 30},
	} {
		if got := relativeCost(test.cost, test.measured); got != test.want {
			t.Errorf("relativeCost(%v, %v) = %v, want %v", test.cost, test.measured, got, test.want)
		}
	}
}
