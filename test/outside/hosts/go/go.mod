module hosts

go 1.27.0

replace tidegate => ../../../../clients/go

require (
	github.com/coder/websocket v1.8.17
	github.com/go-chi/chi/v5 v5.5.0
	github.com/rs/cors v1.12.0
	tidegate v0.0.0-00010101000000-000000000000
)

require github.com/felixge/httpsnoop v1.1.0 // indirect
