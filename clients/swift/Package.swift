// swift-tools-version: 5.9
import PackageDescription

let package = Package(
    name: "Throng",
    platforms: [.iOS(.v15), .macOS(.v12)],
    products: [.library(name: "Throng", targets: ["Throng"])],
    targets: [
        // From Swift 6.2 on, async methods start on the caller's actor, which keeps the order of calls. Older compilers ignore the flag.
        .target(name: "Throng", dependencies: ["ThrongFFI"], swiftSettings: [.enableUpcomingFeature("NonisolatedNonsendingByDefault")]),
        // build.sh makes both: the bindings, and the library that they call.
        .target(name: "ThrongFFI", dependencies: ["throng_ffi"]),
        .binaryTarget(name: "throng_ffi", path: "throng_ffi.xcframework"),
    ]
)
