// Prepares the browser for a login.

export {};

// Remember a link to a room or a message, because browsers do not send a URL's fragment.
if (location.hash) document.cookie = `warren-link=${encodeURIComponent(location.hash)}; Path=/; Max-Age=900; SameSite=Lax`;

// The previous login has ended or is being replaced, so the web client must not open its cache offline.
localStorage.removeItem("account");
