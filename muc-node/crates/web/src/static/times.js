// Shows the times of a page in the browser's time zone. The node writes them in UTC.

export {};

for (const element of document.querySelectorAll("time")) {
  element.textContent = new Date(element.dateTime).toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "short" });
}
