// Remembers a link to a room or a message for the end of the login, because browsers do not send a URL's fragment.

export {};

if (location.hash) document.cookie = `warren-link=${encodeURIComponent(location.hash)}; Path=/; Max-Age=900; SameSite=Lax`;
