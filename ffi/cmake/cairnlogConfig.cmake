# find_package(@NAME@) gives the targets @NAME@::cairnlog (shared) and @NAME@::static.
# The paths are relative to this file, so the installation can be moved.

get_filename_component(_cairnlog_prefix "${CMAKE_CURRENT_LIST_DIR}/../../.." ABSOLUTE)

include(CMakeFindDependencyMacro)
find_dependency(Threads)

if(NOT TARGET @NAME@::cairnlog)
  add_library(@NAME@::cairnlog SHARED IMPORTED)
  set_target_properties(@NAME@::cairnlog PROPERTIES
    IMPORTED_LOCATION "${_cairnlog_prefix}/lib/@SHARED@"
    IMPORTED_SONAME "@SONAME@"
    INTERFACE_INCLUDE_DIRECTORIES "${_cairnlog_prefix}/include")
endif()

if(NOT TARGET @NAME@::static)
  add_library(@NAME@::static STATIC IMPORTED)
  set_target_properties(@NAME@::static PROPERTIES
    IMPORTED_LOCATION "${_cairnlog_prefix}/lib/lib@NAME@.a"
    INTERFACE_INCLUDE_DIRECTORIES "${_cairnlog_prefix}/include"
    INTERFACE_LINK_LIBRARIES "Threads::Threads;${CMAKE_DL_LIBS};m;@SYSTEM@")
endif()

foreach(_cairnlog_file "include/cairnlog.h" "lib/@SHARED@" "lib/lib@NAME@.a")
  if(NOT EXISTS "${_cairnlog_prefix}/${_cairnlog_file}")
    set(@NAME@_FOUND FALSE)
    set(@NAME@_NOT_FOUND_MESSAGE
      "${_cairnlog_prefix}/${_cairnlog_file} is missing; install @NAME@ again")
  endif()
endforeach()
unset(_cairnlog_file)
unset(_cairnlog_prefix)
