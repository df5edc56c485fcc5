package serve

import (
	"github.com/weir-project/weir/api/console"
	"github.com/weir-project/weir/api/server"
)

// listenHTTP binds the port of the HTTP API and the console, if one is configured. release closes it, in case the server
// never starts.
func (cfg *ServerConfig) listenHTTP(sec security) (web server.HTTPConfig, release func(), err error) {
	if cfg.HTTPAddress == "" {
		return web, func() {}, nil
	}
	listener, err := sec.listen("the HTTP address", cfg.HTTPAddress)
	if err != nil {
		return web, nil, err
	}
	scheme := "http"
	if sec.store != nil {
		scheme = "https"
	}
	sec.log.Info("console and HTTP API", "address", scheme+"://"+listener.Addr().String()+"/")
	web = server.HTTPConfig{Listener: listener, Handler: console.Handler(), RateLimit: cfg.HTTPRateLimit}
	return web, func() { _ = listener.Close() }, nil
}
