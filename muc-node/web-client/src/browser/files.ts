// The HTTP requests for files.
import type { FileService, FileStatus } from "../state/files";
import { Failure } from "../xmpp/link";
import { loadScript } from "./scripts";

const STATUS_TIMEOUT_MS = 20_000;

/** The node explains a refusal in plain text. A proxy in front of it sends a page instead. */
function refusal(status: number, type: string | null, body: string) {
  if (type?.startsWith("text/plain")) return new Failure("refused", body.trim());
  return new Failure(status === 413 ? "proxy-limit" : "refused");
}

export const fileService: FileService = {
  async removeLocation(file) {
    const script = await loadScript("location");
    if (!script) throw new Failure("upload-interrupted");
    return script.removeLocation(file);
  },

  // `fetch` does not report the progress of an upload.
  put: (path, file, signal, onProgress) =>
    new Promise((resolve, reject) => {
      const request = new XMLHttpRequest();
      signal.addEventListener("abort", () => request.abort());
      request.upload.onprogress = ({ loaded }) => onProgress(loaded);
      request.onloadend = () => {
        if (request.status === 201) resolve();
        else if (request.status === 0) reject(new Failure("upload-interrupted"));
        else reject(refusal(request.status, request.getResponseHeader("content-type"), request.responseText));
      };
      request.open("PUT", path);
      request.send(file);
    }),

  async status(method, path) {
    try {
      const response = await fetch(`${path}?status`, { method, signal: AbortSignal.timeout(STATUS_TIMEOUT_MS) });
      if (response.ok) return (await response.json()) as FileStatus;
      if (response.status === 404) throw new Failure("item-not-found");
      throw refusal(response.status, response.headers.get("content-type"), await response.text());
    } catch (error) {
      throw error instanceof Failure ? error : Failure.offline();
    }
  },
};
