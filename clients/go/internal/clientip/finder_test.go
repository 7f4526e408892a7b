package clientip

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"net/url"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"tidegate/internal/assert"
)

var (
	visitor = map[string]string{"sec-fetch-site": "same-origin", "origin": "https://shop.example"}
	forged  = map[string]string{forwardedFor: "203.0.113.1"}
	port    = 1024
)

// find sends a request on a new connection, and returns its key and its doubt.
func find(finder *Finder, address string, headers map[string]string) (string, Doubt) {
	return findAt(finder, address, headers, "/")
}

func findAt(finder *Finder, address string, headers map[string]string, target string) (string, Doubt) {
	port++
	parsed, _ := url.ParseRequestURI(cmp.Or(target, "/"))
	client := finder.Find(Peer{
		Address:      net.JoinHostPort(address, fmt.Sprint(port)),
		ForwardedFor: []string{headers[forwardedFor]},
		Header:       func(name string) []string { return []string{headers[name]} },
		Path:         parsed.Path,
	})
	key, _ := Key(client.Address, 64)
	return key, client.Doubt
}

func TestTheSharedCases(t *testing.T) {
	var cases []struct {
		Name, Peer, Variable string
		Requests             []struct {
			Headers   map[string]string
			Path, Key string
			Doubt     Doubt
		}
	}
	text, err := os.ReadFile("../../../visitors.json")
	if err == nil {
		err = json.Unmarshal(text, &cases)
	}
	if err != nil || len(cases) == 0 {
		t.Fatal("no cases: ", err)
	}

	for _, test := range cases {
		t.Run(test.Name, func(t *testing.T) {
			if test.Variable != "" {
				t.Setenv(test.Variable, "shop")
			}
			finder := NewFinder()
			for _, request := range test.Requests {
				key, doubt := findAt(finder, test.Peer, request.Headers, request.Path)
				assert.Equal(t, fmt.Sprint("key of ", request.Headers), key, request.Key)
				assert.Equal(t, fmt.Sprint("doubt of ", request.Headers), doubt, request.Doubt)
			}
		})
	}
}

func TestAFloodOfPathsEvictsNoOmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		finder := NewFinder()
		visit := func(target string) { findAt(finder, "10.0.0.1", visitor, target) }
		forge := func(target string) string {
			key, _ := findAt(finder, "10.0.0.1", forged, target)
			return key
		}
		visit("/login")
		for index := range 3000 {
			visit(fmt.Sprint("/r", index))
		}
		assert.Equal(t, "key of the oldest path", forge("/login"), "10.0.0.1")
		assert.Equal(t, "key beyond the bound", forge("/r2999"), "203.0.113.1")

		time.Sleep(30 * time.Minute)
		visit("/login")
		time.Sleep(30 * time.Minute)
		visit("/signup")
		assert.Equal(t, "key of the renewed path", forge("/login"), "10.0.0.1")
		assert.Equal(t, "key of a path after the flood", forge("/signup"), "10.0.0.1")

		time.Sleep(time.Hour)
		assert.Equal(t, "key after an hour", forge("/signup"), "203.0.113.1")
		assert.Equal(t, "all omissions are deleted", finder.omissions.isEmpty(), true)
	})
}
