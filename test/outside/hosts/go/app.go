// The application of ../README.md for net/http, which ../go.test.ts compares with and without a rate limit. Each
// argument names a policy, and "" means no limit. The program serves the application once for each, and prints the URLs
// by policy as one line of JSON.
package main

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/coder/websocket"
	"github.com/go-chi/chi/v5/middleware"
	"github.com/rs/cors"

	"tidegate"
)

var (
	upstream = os.Getenv("UPSTREAM_URL")
	text     = strings.Repeat("the tide is high\n", 4_000)
)

// tenantKey names a value of the server's context, which /items must still see behind the limit.
type tenantKey struct{}

func main() {
	addresses := map[string]string{}
	for _, policy := range os.Args[1:] {
		listener := must(net.Listen("tcp", "127.0.0.1:0"))
		addresses[policy] = "http://" + listener.Addr().String()
		server := &http.Server{Handler: application(policy, routes())}
		server.BaseContext = func(net.Listener) context.Context {
			return context.WithValue(context.Background(), tenantKey{}, "harbour")
		}
		go server.Serve(listener)
	}
	json.NewEncoder(os.Stdout).Encode(addresses)

	// Serve until the test closes the standard input.
	io.Copy(io.Discard, os.Stdin)
}

// limit puts our middleware in front of next, unless the policy is "".
func limit(policy string, next http.Handler) http.Handler {
	if policy == "" {
		return next
	}
	client := must(tidegate.New(tidegate.Options{URLs: []string{os.Getenv("TIDEGATE_URL")}, Timeout: time.Minute}))
	return client.Middleware(tidegate.MiddlewareOptions{Policy: policy})(next)
}

// application wraps the routes in the limit, and that in the usual middleware of other packages.
func application(policy string, routes http.Handler) http.Handler {
	origins := cors.New(cors.Options{AllowedHeaders: []string{"*"}, ExposedHeaders: []string{"Retry-After"}})
	compress := middleware.Compress(5, "text/html")
	limited := limit(policy, routes)
	return origins.Handler(compress(middleware.Recoverer(logRoute(limited))))
}

// logRoute is an outer logger, which reads the request after the handler.
func logRoute(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(w, r)
		if strings.HasPrefix(r.URL.Path, "/items/") {
			fmt.Fprintln(w, r.Pattern, r.PathValue("id"), r.Form)
		}
	})
}

func routes() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /plain", func(w http.ResponseWriter, _ *http.Request) {
		http.SetCookie(w, &http.Cookie{Name: "a", Value: "1"})
		http.SetCookie(w, &http.Cookie{Name: "b", Value: "2"})
		io.WriteString(w, "Hello")
	})
	mux.HandleFunc("GET /items/{id}", func(w http.ResponseWriter, r *http.Request) {
		json.NewEncoder(w).Encode([]any{r.PathValue("id"), r.FormValue("unit"), r.Context().Value(tenantKey{})})
	})
	mux.HandleFunc("GET /empty", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	mux.Handle("GET /redirect", http.RedirectHandler("/plain", http.StatusFound))
	mux.HandleFunc("GET /error", func(http.ResponseWriter, *http.Request) { panic("failed") })
	mux.HandleFunc("POST /echo", func(w http.ResponseWriter, r *http.Request) {
		var value any
		if err := json.NewDecoder(r.Body).Decode(&value); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		json.NewEncoder(w).Encode(value)
	})
	mux.HandleFunc("POST /upload", func(w http.ResponseWriter, r *http.Request) {
		must(0, r.ParseMultipartForm(1<<20))
		fmt.Fprint(w, r.MultipartForm.File["file"][0].Size)
	})
	mux.HandleFunc("GET /long", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		io.WriteString(w, text)
	})
	mux.HandleFunc("GET /gzip", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		packer := gzip.NewWriter(w)
		defer packer.Close()
		io.WriteString(packer, text)
	})

	proxy := http.StripPrefix("/proxy", httputil.NewSingleHostReverseProxy(must(url.Parse(upstream))))
	mux.HandleFunc("/proxy/", func(w http.ResponseWriter, r *http.Request) {
		// An empty read makes the server send its own 100 Continue now. Otherwise that races with the upstream's.
		r.Body.Read(nil)
		proxy.ServeHTTP(w, r)
	})

	addLongRoutes(mux)
	return mux
}

// addLongRoutes adds the routes that stay open until the test, a timeout or the caller ends them.
func addLongRoutes(mux *http.ServeMux) {
	// gate waits until the test opens the gate with the request's id.
	gate := func(_ http.ResponseWriter, r *http.Request) { visit("/gate/" + r.PathValue("id")) }
	mux.HandleFunc("GET /stream/{id}", func(w http.ResponseWriter, r *http.Request) {
		sendLine(w, "first")
		gate(w, r)
		sendLine(w, "last")
	})
	mux.HandleFunc("GET /broken/{id}", func(w http.ResponseWriter, r *http.Request) {
		sendLine(w, "first")
		gate(w, r)
		panic(http.ErrAbortHandler)
	})
	mux.HandleFunc("GET /endless/{id}", func(w http.ResponseWriter, r *http.Request) {
		for ; r.Context().Err() == nil; time.Sleep(10 * time.Millisecond) {
			sendLine(w, "more")
		}
		visit("/left/" + r.PathValue("id"))
	})
	mux.Handle("GET /timeout/{id}", http.TimeoutHandler(http.HandlerFunc(gate), 50*time.Millisecond, "too late"))
	mux.HandleFunc("/socket", func(w http.ResponseWriter, r *http.Request) {
		socket := must(websocket.Accept(w, r, &websocket.AcceptOptions{OriginPatterns: []string{"*"}}))
		defer socket.CloseNow()
		for {
			kind, message, err := socket.Read(r.Context())
			if err != nil || socket.Write(r.Context(), kind, message) != nil {
				return
			}
		}
	})
}

func sendLine(w http.ResponseWriter, line string) {
	fmt.Fprintln(w, line)
	w.(http.Flusher).Flush()
}

// visit sends a GET to the upstream, and waits for its answer.
func visit(path string) {
	if response, err := http.Get(upstream + path); err != nil {
		log.Print(err)
	} else {
		response.Body.Close()
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
