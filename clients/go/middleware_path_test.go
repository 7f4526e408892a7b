package tidegate

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"tidegate/internal/assert"
)

func TestThePathIsTheOneThatTheProxyHasSeen(t *testing.T) {
	var path string
	handler := http.StripPrefix("/ws", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		path = originalPath(r)
	}))
	handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/ws/%61pi?next=/", nil))
	assert.Equal(t, "path", path, "/ws/api")
}
