// A Moleculer transporter that needs no message broker. docs/recipes/moleculer.md shows how to use it in your app.
const { Errors, Transporters } = require('moleculer')
const { Membership } = require('rollcall')

/** Takes `seeds`, and any option of `Membership` except `name`, which is the broker's `nodeID`. */
exports.RollcallTransporter = class extends Transporters.Base {
  async connect() {
    const { seeds, ...options } = this.opts
    const { discoverer } = this.broker.registry
    const cluster = new Membership({ label: this.prefix, logger: this.logger, ...options, name: this.nodeID })
    this.cluster = cluster
    // Doesn't wait for the action, so a slow one can't time out here. Its response is a packet of its own.
    cluster.onMessage('moleculer', ([type, data]) => void this.receive(type, data))
    cluster.on('member-join', ({ member }) => discoverer.discoverNode(member.name))
    cluster.on('member-dead', ({ member }) => discoverer.remoteNodeDisconnected(member.name, true))
    cluster.on('member-left', ({ member }) => discoverer.remoteNodeDisconnected(member.name, false))
    cluster.on('closed', ({ error }) => error && this.broker.fatal(error.message, error))
    await cluster.join(seeds)
    if (cluster.status === 'running') await this.onConnected() // unless the broker was stopped meanwhile
  }

  async disconnect() {
    this.connected = false
    await this.cluster?.leave()
  }

  async subscribe() {} // Packets are addressed to members, so there are no topics.

  async send(_topic, data, { packet: { type, target, payload } }) {
    try {
      if (target) await this.cluster.send(target, 'moleculer', [type, data])
      else await this.cluster.sendToAll('moleculer', [type, data], { tags: {} }) // whatever their role
    } catch (error) {
      if (error.code !== 'ERR_SIZE') throw new Errors.MoleculerRetryableError(error.message, 503, error.code)
      // Moleculer only logs a response that it can't send, and the caller would keep waiting.
      if (type === 'RES' && payload.success) await this.transit.sendResponse(target, payload.id, {}, null, error)
      throw error
    }
  }
}
