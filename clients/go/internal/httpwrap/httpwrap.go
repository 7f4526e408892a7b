// Package httpwrap lets a middleware pass a new context to a handler without hiding the handler's effects.
//
// A new context needs a copy of the request. The server and outer middlewares keep the original, and would miss the
// fields that the handler sets, such as Pattern.
package httpwrap

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"sync"

	"github.com/felixge/httpsnoop"
)

// Serve passes a copy of r with ctx to the handler, and copies the handler's changes back to r. requiredHeaders are
// headers that the caller has set on w, and that the final response must have, unless it is for shared caches.
func Serve(
	ctx context.Context, w http.ResponseWriter, r *http.Request, handler http.Handler, requiredHeaders map[string]string,
) {
	inner := r.WithContext(ctx)
	defer copyBack(r, inner) // also after a panic

	// Outer middlewares may read the request as soon as the final response begins, so prepare both before that.
	hadInterimResponse := false
	prepareResponse := sync.OnceFunc(func() {
		copyBack(r, inner)
		// A ReverseProxy clears all headers after an interim response, such as 100 Continue.
		if hadInterimResponse {
			addMissingHeaders(w.Header(), requiredHeaders)
		}
		keepFromSharedCaches(w.Header(), requiredHeaders)
	})

	watched := withWriteHook(w, func(status int) {
		if isInterim(status) {
			hadInterimResponse = true
			return
		}
		prepareResponse()
	})
	handler.ServeHTTP(watched, inner)
	prepareResponse() // in case the handler has written nothing
}

func isInterim(status int) bool {
	return status < http.StatusOK && status != http.StatusSwitchingProtocols
}

func addMissingHeaders(header http.Header, wanted map[string]string) {
	for name, value := range wanted {
		if !slices.Contains(header.Values(name), value) {
			header.Add(name, value)
		}
	}
}

// withWriteHook returns a writer that calls hook before anything is written. It has the same optional interfaces as w.
func withWriteHook(w http.ResponseWriter, hook func(status int)) http.ResponseWriter {
	return httpsnoop.Wrap(w, httpsnoop.Hooks{
		WriteHeader: func(next httpsnoop.WriteHeaderFunc) httpsnoop.WriteHeaderFunc {
			return func(status int) {
				hook(status)
				next(status)
			}
		},
		Write: func(next httpsnoop.WriteFunc) httpsnoop.WriteFunc {
			return func(p []byte) (int, error) {
				hook(http.StatusOK)
				return next(p)
			}
		},
		ReadFrom: func(next httpsnoop.ReadFromFunc) httpsnoop.ReadFromFunc {
			return func(body io.Reader) (int64, error) {
				hook(http.StatusOK)
				return next(body)
			}
		},
		Flush: func(next httpsnoop.FlushFunc) httpsnoop.FlushFunc {
			return func() {
				hook(http.StatusOK)
				next()
			}
		},
		Hijack: func(next httpsnoop.HijackFunc) httpsnoop.HijackFunc {
			return func() (net.Conn, *bufio.ReadWriter, error) {
				hook(http.StatusOK)
				return next()
			}
		},
	})
}

// wildcard captures the name in "{id}" or "{path...}", in a pattern of http.ServeMux.
var wildcard = regexp.MustCompile(`\{([^}.$]+)`)

// copyBack gives a request the changes that handlers have made to its copy. The server needs MultipartForm to remove
// the files of an upload, and outer loggers read the other fields. Unchanged fields are not written, because another
// goroutine may be reading them.
func copyBack(outer, inner *http.Request) {
	if outer.Pattern != inner.Pattern {
		for _, match := range wildcard.FindAllStringSubmatch(inner.Pattern, -1) {
			name := match[1]
			outer.SetPathValue(name, inner.PathValue(name))
		}
	}
	if outer.Form == nil && inner.Form != nil {
		outer.Form, outer.PostForm = inner.Form, inner.PostForm
	}

	setIfChanged(&outer.Pattern, inner.Pattern)
	setIfChanged(&outer.MultipartForm, inner.MultipartForm)
	setIfChanged(&outer.RemoteAddr, inner.RemoteAddr)
	setIfChanged(&outer.Method, inner.Method)
	setIfChanged(&outer.Host, inner.Host)
	setIfChanged(&outer.URL, inner.URL)
}

func setIfChanged[T comparable](field *T, value T) {
	if *field != value {
		*field = value
	}
}
