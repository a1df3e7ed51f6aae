// The scenario driver, which maps JSON lines to the SDK's public methods; see docs/develop/sdk-scenario.md.
import Foundation
import Throng

let cluster = try Arguments(json: Data(contentsOf: URL(fileURLWithPath: CommandLine.arguments[1])))
let usesSystemCAs = ProcessInfo.processInfo.environment["THRONG_SYSTEM_CA"] == "1"
let token = CommandLine.arguments[3]
let driver: Driver
do {
    let ca = usesSystemCAs ? nil : URL(fileURLWithPath: cluster.required("ca_cert"))
    let device = CommandLine.arguments[2]
    driver = Driver(client: try Client(edges: cluster.required("edges"), ca: ca, device: device) { token })
    try await driver.client.opened()
} catch {
    emit(failure(error))
    exit(1)
}
emit(["ready": true])
while let line = readLine() {
    do {
        emit(["ok": try await driver.perform(Arguments(json: Data(line.utf8)))])
    } catch {
        emit(failure(error))
    }
}
await driver.client.close()
