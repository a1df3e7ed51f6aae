// swift-tools-version: 6.0
// The manifest for a local path or an archive. The one in the repository's root is for a git URL; change both alike.
import PackageDescription

#if os(macOS)
    // Made by build.sh.
    let library = Target.binaryTarget(name: "throng_ffi", path: "throng_ffi.xcframework")
#else
    let library = Target.systemLibrary(name: "throng_ffi")
#endif

let package = Package(
    name: "Throng",
    platforms: [.iOS(.v15), .macOS(.v12)],
    products: [.library(name: "Throng", targets: ["Throng"])],
    targets: [
        .target(
            name: "Throng", dependencies: ["ThrongFFI"],
            // From Swift 6.2 on, all async methods start on the caller's actor, which keeps the order of calls.
            swiftSettings: [.enableUpcomingFeature("NonisolatedNonsendingByDefault")]),
        .target(
            name: "ThrongFFI", dependencies: ["throng_ffi"], resources: [.copy("PrivacyInfo.xcprivacy")],
            swiftSettings: [.swiftLanguageMode(.v5)],
            linkerSettings: [.linkedFramework("Security", .when(platforms: [.iOS, .macOS]))]),
        library,
    ]
)
