// swift-tools-version: 6.0
// The SDK's tests and test programs. They are a package of their own, so they can use only the public API.
import PackageDescription

let throng = Target.Dependency.product(name: "Throng", package: "throng")

let package = Package(
    name: "ThrongTests",
    platforms: [.macOS(.v13)],
    dependencies: [.package(name: "throng", path: ".."), .package(path: "../examples/bot")],
    targets: [
        .executableTarget(name: "Adapter", dependencies: [throng]),
        .executableTarget(name: "Driver", dependencies: [throng]),
        .executableTarget(name: "Observer", dependencies: [throng]),
        .executableTarget(name: "FirstProgram", dependencies: [throng]),
        // The dependency on the example makes the same build compile it.
        .testTarget(name: "ThrongTests", dependencies: [throng, .product(name: "bot", package: "bot")]),
    ]
)
