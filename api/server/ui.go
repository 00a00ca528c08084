package server

import (
	"net/http"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/web"
)

const uiPath = api.PathUI + "{file}"

// uiFile answers GET /ui/ and the files below it.
func uiFile(c *echo.Context, files map[string]web.File) error {
	file, ok := files[c.Request().URL.Path[len(api.PathUI):]]
	if !ok {
		return api.ErrNoRoute
	}
	cond, err := parseReadCondition(c.Request().Header)
	if err != nil {
		return err
	}
	h := c.Response().Header()
	h[headerCacheControl] = valueNoCache // so that the page fits its node after an upgrade
	h[headerSecurityPolicy] = []string{web.Policy}
	h["Referrer-Policy"] = []string{"no-referrer"} // addresses may contain keys
	return answerTagged(c, &cond, file.Tag, []string{file.Type}, file.Body)
}

// toUI answers GET /ui.
func toUI(c *echo.Context) error { return c.Redirect(http.StatusPermanentRedirect, api.PathUI) }

// rootToUI answers GET /. The redirect is temporary: a browser would keep a permanent one for the next program on this port.
func rootToUI(c *echo.Context) error { return c.Redirect(http.StatusFound, api.PathUI) }
