import net from "node:net";

/** Relays a loopback port, so that a test can interrupt or measure the traffic. */
export class Relay {
  /** The bytes that have passed, in both directions. */
  bytes = 0;
  /** Requests arrive, but their responses are lost. */
  dropsResponses = false;
  #isCut = false;
  /** @type {Set<net.Socket>} */
  #sockets = new Set();

  /**
   * @param {number} port
   * @param {number} target
   */
  constructor(port, target) {
    const server = net.createServer({ noDelay: true }, (client) => {
      if (this.#isCut) return void client.destroy();
      const node = net.connect({ port: target, host: "127.0.0.1", noDelay: true });
      this.#forward(client, node, () => true);
      this.#forward(node, client, () => !this.dropsResponses);
    });
    server.listen(port, "127.0.0.1").unref();
  }

  /**
   * @param {net.Socket} from
   * @param {net.Socket} to
   * @param {() => boolean} passes
   */
  #forward(from, to, passes) {
    this.#sockets.add(from);
    from.on("data", (data) => {
      this.bytes += data.length;
      if (passes()) to.write(data);
    });
    from.on("error", () => to.destroy());
    from.on("close", () => {
      this.#sockets.delete(from);
      to.end();
    });
  }

  cut() {
    this.#isCut = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  restore() {
    this.#isCut = this.dropsResponses = false;
  }
}
