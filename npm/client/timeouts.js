// How long a client waits for a site, on either transport.

/** The longest silence while a request waits for its reply, or a token is being fetched. */
export const RESPONSE_TIMEOUT_MS = 10_000;

/** The longest silence otherwise. The server sends a keepalive every 15 s. */
export const SILENCE_TIMEOUT_MS = 40_000;

/** The time that another tab gets to send its own changes. */
export const TAKEOVER_DELAY_MS = 2000;

/** A failure that has lasted this long is reported. */
export const LASTING_MS = 5000;

/** The failure after one of the timeouts. */
export const SILENT = {
  code: "TIMEOUT",
  message: "the site has stopped responding, or a proxy holds its responses back",
};
