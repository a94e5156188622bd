// Imports the package from a CommonJS module. Node 20.19 and later can require it, and the types must allow that.
import { Membership } from 'rollcall'

export const made: Membership = new Membership({ name: 'log-1', secretKey: process.env.CLUSTER_KEY })
